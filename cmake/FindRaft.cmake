# Finds libraft release 0.22.1 and no other; gives Raft::Raft. Installed with peerq, whose static library
# needs it. Raft_UNSUPPORTED says why a library that is there was refused.
include("${CMAKE_CURRENT_LIST_DIR}/PeerqVersions.cmake")
find_path(RAFT_INCLUDE_DIR raft.h)
find_library(RAFT_LIBRARY raft)
set(Raft_UNSUPPORTED "")
set(RAFT_SUPPORTED FALSE)
if(EXISTS "${RAFT_INCLUDE_DIR}/raft.h") # a cached path can outlive its package
  peerq_check_raft("${RAFT_INCLUDE_DIR}/raft.h" RAFT_VERSION Raft_UNSUPPORTED)
  if(RAFT_LIBRARY AND NOT Raft_UNSUPPORTED)
    peerq_check_usable("${RAFT_INCLUDE_DIR}" raft.h "${RAFT_LIBRARY}" raft_step Raft_UNSUPPORTED)
  endif()
  if(NOT Raft_UNSUPPORTED)
    set(RAFT_SUPPORTED TRUE)
  endif()
endif()

# The development branch also calls itself 0.22.1, so its behaviour is probed. Where the probe cannot run
# (an installed peerq, cross-compiling), the same probe in Node::open is the only check.
set(_raft_probe "${CMAKE_CURRENT_LIST_DIR}/../lib/adapters/replication/raft_probe.h")
if(RAFT_SUPPORTED AND RAFT_LIBRARY AND EXISTS "${_raft_probe}" AND NOT CMAKE_CROSSCOMPILING)
  try_run(_raft_status _raft_compiled
    SOURCE_FROM_CONTENT raft_probe.c
      "#include \"${_raft_probe}\"\nint main(void) { return raft_probe_ownership() ? 0 : 42; }\n"
    NO_CACHE CMAKE_FLAGS "-DINCLUDE_DIRECTORIES=${RAFT_INCLUDE_DIR}" LINK_LIBRARIES "${RAFT_LIBRARY}")
  if(_raft_compiled AND _raft_status EQUAL 42)
    set(RAFT_SUPPORTED FALSE)
    set(Raft_UNSUPPORTED "${RAFT_LIBRARY} manages memory like libraft's development branch, \
not like release 0.22.1")
  endif()
endif()
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Raft REQUIRED_VARS RAFT_LIBRARY RAFT_INCLUDE_DIR RAFT_SUPPORTED
  VERSION_VAR RAFT_VERSION REASON_FAILURE_MESSAGE "${Raft_UNSUPPORTED}")
foreach(variable probe status compiled)
  unset(_raft_${variable})
endforeach()
if(Raft_FOUND AND NOT TARGET Raft::Raft)
  add_library(Raft::Raft UNKNOWN IMPORTED)
  set_target_properties(Raft::Raft PROPERTIES
    IMPORTED_LOCATION "${RAFT_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${RAFT_INCLUDE_DIR}")
endif()
mark_as_advanced(RAFT_INCLUDE_DIR RAFT_LIBRARY)
