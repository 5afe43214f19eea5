# The supported versions of LMDB and libraft. Installed with the find modules.
# Each check reads a header, and sets <version> and <problem>, which is empty if the version is supported.

function(peerq_header_version header prefix last_part result)
  set(numbers "")
  foreach(part MAJOR MINOR ${last_part})
    file(STRINGS "${header}" line REGEX "#define ${prefix}_VERSION_${part}[ \t]+[0-9]+")
    string(REGEX MATCH "[0-9]+" number "${line}")
    list(APPEND numbers "${number}")
  endforeach()
  list(JOIN numbers "." numbers)
  if(NOT numbers MATCHES "^[0-9]+\\.[0-9]+\\.[0-9]+$")
    set(numbers "of an unknown version")
  endif()
  set(${result} "${numbers}" PARENT_SCOPE)
endfunction()

# Sets lmdb_min, lmdb_tested_max and lmdb_development to the versions in the header of the check at run time,
# which is installed beside this file.
function(peerq_lmdb_versions)
  set(here "${CMAKE_CURRENT_FUNCTION_LIST_DIR}")
  set(header "${here}/lmdb_version.hpp")
  if(NOT EXISTS "${header}")
    set(header "${here}/../lib/adapters/storage/lmdb/lmdb_version.hpp")
  endif()
  file(STRINGS "${header}" lines REGEX "int lmdb_patch_")
  foreach(name min tested_max development)
    string(REGEX MATCH "lmdb_patch_${name} = ([0-9]+)" line "${lines}")
    set(lmdb_${name} "0.9.${CMAKE_MATCH_1}" PARENT_SCOPE)
  endforeach()
endfunction()

function(peerq_check_lmdb header version problem)
  peerq_header_version("${header}" MDB PATCH found)
  peerq_lmdb_versions()
  set(${version} "${found}" PARENT_SCOPE)
  set(${problem} "" PARENT_SCOPE)
  if(found VERSION_LESS lmdb_min OR found VERSION_GREATER_EQUAL lmdb_development)
    set(${problem} "LMDB ${found} (${header}) is not supported: peerq needs ${lmdb_min} or a later 0.9 \
release, and not the development branches 0.9.70 and 0.9.90" PARENT_SCOPE)
  endif()
endfunction()

# Older versions lose acknowledged writes or free memory twice, and newer code has other rules for who frees
# memory. libraft's development branch is also numbered 0.22.1, and in a cross build only the check in
# `Node::open` can detect it.
function(peerq_check_raft header version problem)
  peerq_header_version("${header}" RAFT RELEASE found)
  set(${version} "${found}" PARENT_SCOPE)
  set(${problem} "" PARENT_SCOPE)
  if(NOT found VERSION_EQUAL 0.22.1)
    set(${problem} "libraft ${found} (${header}) is not supported: peerq needs release 0.22.1" PARENT_SCOPE)
  endif()
endfunction()

# A library can be visible and still unusable, for example to a compiler with a system root of its own. Sets
# <problem> if a program cannot use the function. Only peerq's own build checks this.
function(peerq_check_usable include_dir header library function problem)
  if(NOT CMAKE_C_COMPILER_LOADED OR NOT EXISTS "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/PeerqBundled.cmake")
    return()
  endif()
  try_compile(is_usable SOURCE_FROM_CONTENT usable.c
    "#include <${header}>\nvoid* volatile used = (void*)${function};\nint main(void) { return !used; }\n"
    NO_CACHE CMAKE_FLAGS "-DINCLUDE_DIRECTORIES=${include_dir}" COMPILE_DEFINITIONS -w
    LINK_LIBRARIES "${library}" -pthread)
  if(NOT is_usable)
    set(${problem} "${CMAKE_C_COMPILER} cannot use ${include_dir}/${header} and ${library}" PARENT_SCOPE)
  endif()
endfunction()
