# Finds a supported LMDB; gives LMDB::LMDB. Installed with peerq, whose static library needs it.
# LMDB_UNSUPPORTED says why a library that is there was refused.
include("${CMAKE_CURRENT_LIST_DIR}/PeerqVersions.cmake")
find_path(LMDB_INCLUDE_DIR lmdb.h)
find_library(LMDB_LIBRARY lmdb)
set(LMDB_UNSUPPORTED "")
set(LMDB_SUPPORTED FALSE)
if(EXISTS "${LMDB_INCLUDE_DIR}/lmdb.h") # a cached path can outlive its package
  peerq_check_lmdb("${LMDB_INCLUDE_DIR}/lmdb.h" LMDB_VERSION LMDB_UNSUPPORTED)
  if(NOT LMDB_UNSUPPORTED AND LMDB_FIND_VERSION_MAX AND LMDB_VERSION VERSION_GREATER LMDB_FIND_VERSION_MAX)
    set(LMDB_UNSUPPORTED "LMDB ${LMDB_VERSION} is newer than ${LMDB_FIND_VERSION_MAX}, the last release that \
returns disk space")
  endif()
  if(LMDB_LIBRARY AND NOT LMDB_UNSUPPORTED)
    peerq_check_usable("${LMDB_INCLUDE_DIR}" lmdb.h "${LMDB_LIBRARY}" mdb_env_open LMDB_UNSUPPORTED)
  endif()
  if(NOT LMDB_UNSUPPORTED)
    set(LMDB_SUPPORTED TRUE)
  endif()
endif()
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(LMDB REQUIRED_VARS LMDB_LIBRARY LMDB_INCLUDE_DIR LMDB_SUPPORTED
  VERSION_VAR LMDB_VERSION HANDLE_VERSION_RANGE REASON_FAILURE_MESSAGE "${LMDB_UNSUPPORTED}")
if(LMDB_FOUND AND NOT TARGET LMDB::LMDB)
  add_library(LMDB::LMDB UNKNOWN IMPORTED)
  set_target_properties(LMDB::LMDB PROPERTIES
    IMPORTED_LOCATION "${LMDB_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${LMDB_INCLUDE_DIR}")
endif()
mark_as_advanced(LMDB_INCLUDE_DIR LMDB_LIBRARY)
