# Finds a supported LMDB; gives LMDB::LMDB. Installed with peerq, whose static library needs it.
find_path(LMDB_INCLUDE_DIR lmdb.h)
find_library(LMDB_LIBRARY lmdb)
if(LMDB_INCLUDE_DIR)
  set(LMDB_VERSION "")
  foreach(part MAJOR MINOR PATCH)
    file(STRINGS "${LMDB_INCLUDE_DIR}/lmdb.h" line REGEX "#define MDB_VERSION_${part}[ \t]+[0-9]+")
    string(REGEX MATCH "[0-9]+" number "${line}")
    list(APPEND LMDB_VERSION "${number}")
  endforeach()
  list(JOIN LMDB_VERSION "." LMDB_VERSION)
endif()
# peerq reads LMDB's files itself. The development branches have another lock file, and 1.0 also has another
# page format. The same check at run time: lib/storage/lmdb/lmdb_version.cpp.
set(LMDB_SUPPORTED TRUE)
set(_lmdb_reason
  "peerq needs LMDB 0.9.24 or a later 0.9 release. 0.9.70 and 0.9.90 are development branches.")
if(LMDB_INCLUDE_DIR AND (LMDB_VERSION VERSION_LESS 0.9.24 OR LMDB_VERSION VERSION_GREATER_EQUAL 0.9.70))
  set(LMDB_SUPPORTED FALSE)
  string(PREPEND _lmdb_reason "LMDB ${LMDB_VERSION} in ${LMDB_INCLUDE_DIR} is not supported: ")
endif()
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(LMDB REQUIRED_VARS LMDB_LIBRARY LMDB_INCLUDE_DIR LMDB_SUPPORTED
  VERSION_VAR LMDB_VERSION REASON_FAILURE_MESSAGE "${_lmdb_reason}")
unset(_lmdb_reason)
if(LMDB_FOUND AND NOT TARGET LMDB::LMDB)
  add_library(LMDB::LMDB UNKNOWN IMPORTED)
  set_target_properties(LMDB::LMDB PROPERTIES
    IMPORTED_LOCATION "${LMDB_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${LMDB_INCLUDE_DIR}")
endif()
mark_as_advanced(LMDB_INCLUDE_DIR LMDB_LIBRARY)
