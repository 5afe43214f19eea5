# Finds libraft release 0.22.1 and no other; gives Raft::Raft. Installed with peerq, whose static library
# needs it. Older versions lose acknowledged writes, and newer code has other rules for who frees memory.
find_path(RAFT_INCLUDE_DIR raft.h)
find_library(RAFT_LIBRARY raft)
if(RAFT_INCLUDE_DIR)
  set(RAFT_VERSION "")
  foreach(part MAJOR MINOR RELEASE)
    file(STRINGS "${RAFT_INCLUDE_DIR}/raft.h" line REGEX "#define RAFT_VERSION_${part}[ \t]+[0-9]+")
    string(REGEX MATCH "[0-9]+" number "${line}")
    list(APPEND RAFT_VERSION "${number}")
  endforeach()
  list(JOIN RAFT_VERSION "." RAFT_VERSION)
endif()

# The development branch also calls itself 0.22.1, so its behaviour is probed. Where the probe cannot run
# (an installed peerq, cross-compiling), the same probe in Node::open is the only check.
set(RAFT_SUPPORTED TRUE)
set(_raft_reason "peerq needs libraft release 0.22.1: Debian 13 has it, Debian 12 in its backports.")
set(_raft_probe "${CMAKE_CURRENT_LIST_DIR}/../lib/replication/raft_probe.h")
if(RAFT_INCLUDE_DIR AND NOT RAFT_VERSION VERSION_EQUAL 0.22.1)
  set(RAFT_SUPPORTED FALSE)
elseif(RAFT_INCLUDE_DIR AND RAFT_LIBRARY AND EXISTS "${_raft_probe}" AND NOT CMAKE_CROSSCOMPILING)
  try_run(_raft_status _raft_compiled
    SOURCE_FROM_CONTENT raft_probe.c
      "#include \"${_raft_probe}\"\nint main(void) { return raft_probe_ownership() ? 0 : 42; }\n"
    NO_CACHE CMAKE_FLAGS "-DINCLUDE_DIRECTORIES=${RAFT_INCLUDE_DIR}" LINK_LIBRARIES "${RAFT_LIBRARY}")
  if(_raft_compiled AND _raft_status EQUAL 42)
    set(RAFT_SUPPORTED FALSE)
    string(PREPEND _raft_reason
      "${RAFT_LIBRARY} calls itself 0.22.1 but manages memory like the later development branch. ")
  endif()
endif()
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Raft REQUIRED_VARS RAFT_LIBRARY RAFT_INCLUDE_DIR RAFT_SUPPORTED
  VERSION_VAR RAFT_VERSION REASON_FAILURE_MESSAGE "${_raft_reason}")
foreach(variable reason probe status compiled)
  unset(_raft_${variable})
endforeach()
if(Raft_FOUND AND NOT TARGET Raft::Raft)
  add_library(Raft::Raft UNKNOWN IMPORTED)
  set_target_properties(Raft::Raft PROPERTIES
    IMPORTED_LOCATION "${RAFT_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${RAFT_INCLUDE_DIR}")
endif()
mark_as_advanced(RAFT_INCLUDE_DIR RAFT_LIBRARY)
