# Compiles pinned releases of LMDB and libraft into the core library. Every external symbol gets the prefix
# peerq_, so that a program can also link its own copy of either. <package> below is LMDB or Raft.
# An installed peerq does not need the libraries that it bundles. One that uses the system's library shares
# its symbols with the program.
#
# PEERQ_LMDB_SOURCE and PEERQ_RAFT_SOURCE default to the environment variables of those names, and relative
# paths start at the top source folder. An archive or URL must have the hash below. A folder is checked only
# for its version number, so it can hold patched sources. FETCHCONTENT_SOURCE_DIR_PEERQ_LMDB and
# FETCHCONTENT_SOURCE_DIR_PEERQ_RAFT also name folders, and FETCHCONTENT_FULLY_DISCONNECTED acts like
# PEERQ_DOWNLOAD=OFF: needing a download is then a configure error.
include(FetchContent)
include(PeerqVersions)

option(PEERQ_BUNDLE_LMDB "Compile LMDB into peerq even if the system's LMDB fits" OFF)
option(PEERQ_BUNDLE_RAFT "Compile libraft into peerq even if the system's libraft fits" OFF)
option(PEERQ_DOWNLOAD "Allow downloading the sources of LMDB and libraft" ON)
set(PEERQ_LMDB_SOURCE "" CACHE STRING "A folder, archive or URL that replaces the download of LMDB")
set(PEERQ_RAFT_SOURCE "" CACHE STRING "A folder, archive or URL that replaces the download of libraft")
foreach(variable PEERQ_LMDB_SOURCE PEERQ_RAFT_SOURCE)
  if(NOT ${variable} AND DEFINED ENV{${variable}})
    set(${variable} "$ENV{${variable}}" CACHE STRING "Replaces the download; from the environment" FORCE)
  endif()
endforeach()

peerq_lmdb_versions()
set(peerq_LMDB_name LMDB)
set(peerq_LMDB_release 0.9.36)
set(peerq_LMDB_url
  https://git.openldap.org/openldap/openldap/-/archive/LMDB_0.9.36/openldap-LMDB_0.9.36.tar.gz)
set(peerq_LMDB_sha256 90a595ea500074af61b213464452d8d212405261094667a686357467ae7b57b9)
set(peerq_LMDB_range ${lmdb_min}...${lmdb_tested_max}) # a later one works, but returns no disk space
set(peerq_LMDB_alternative "install an LMDB from ${lmdb_min} to ${lmdb_tested_max}")

set(peerq_RAFT_name libraft)
set(peerq_RAFT_release 0.22.1)
set(peerq_RAFT_url https://github.com/cowsql/raft/archive/refs/tags/v0.22.1.tar.gz)
set(peerq_RAFT_sha256 7e45b6f24f3671c9bfd5b146814493f87cb2e560712bd469c1f5969a4b94291a)
set(peerq_RAFT_alternative "install libraft 0.22.1")

# The licence texts of the bundled libraries are collected here, in one folder for each.
set(PEERQ_BUNDLED_LICENSES "${PROJECT_BINARY_DIR}/bundled/licenses")

# Sets `advice` to the ways out of any failure to get the sources. <id> is LMDB or RAFT.
function(peerq_source_advice id)
  set(text "Name the archive or folder of ${peerq_${id}_name} ${peerq_${id}_release}")
  string(APPEND text " with -DPEERQ_${id}_SOURCE=PATH, or ${peerq_${id}_alternative}")
  if(PEERQ_BUNDLE_${id})
    string(APPEND text " and set -DPEERQ_BUNDLE_${id}=OFF")
  endif()
  if(id STREQUAL "RAFT")
    string(APPEND text ", or do without clusters: -DPEERQ_WITH_CLUSTER=OFF")
  endif()
  set(advice "${text}." PARENT_SCOPE)
endfunction()

# Sets `source` to the folder, archive or URL of a library, and `is_remote` if that needs the network.
function(peerq_source_location id)
  set(source "${peerq_${id}_url}")
  if(FETCHCONTENT_SOURCE_DIR_PEERQ_${id})
    set(source "${FETCHCONTENT_SOURCE_DIR_PEERQ_${id}}")
  elseif(PEERQ_${id}_SOURCE)
    set(source "${PEERQ_${id}_SOURCE}")
  endif()
  set(is_remote FALSE)
  if(NOT source MATCHES "^[a-z]+://")
    cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY "${CMAKE_SOURCE_DIR}" NORMALIZE)
  elseif(NOT source MATCHES "^file://")
    set(is_remote TRUE)
  endif()
  return(PROPAGATE source is_remote)
endfunction()

# Sets `download` to where the download of a library is kept. The file exists only if its hash was right.
function(peerq_download_path id)
  string(TOLOWER "peerq_${id}-${peerq_${id}_release}.tar.gz" name)
  set(download "${FETCHCONTENT_BASE_DIR}/${name}" PARENT_SCOPE)
endfunction()

# peerq_choose_library(<package>): sets PEERQ_<ID>_IS_BUNDLED. Adds to peerq_problems if that would need a
# forbidden download.
function(peerq_choose_library package)
  string(TOUPPER ${package} id)
  set(name "${peerq_${id}_name}")
  set(reason "PEERQ_BUNDLE_${id} is on")
  if(NOT PEERQ_BUNDLE_${id})
    set(${package}_UNSUPPORTED "")
    find_package(${package} ${peerq_${id}_range} MODULE QUIET)
    if(${package}_FOUND)
      message(STATUS "peerq uses the system's ${name} ${${id}_VERSION}: ${${id}_LIBRARY}")
      set(PEERQ_${id}_IS_BUNDLED FALSE PARENT_SCOPE)
      return()
    endif()
    set(reason "${name} was not found")
    if(${package}_UNSUPPORTED)
      set(reason "${${package}_UNSUPPORTED}")
    endif()
  endif()
  message(STATUS "peerq compiles its own ${name}, because ${reason}")
  set(PEERQ_${id}_IS_BUNDLED TRUE PARENT_SCOPE)

  set(permissions "")
  if(NOT PEERQ_DOWNLOAD)
    string(APPEND permissions " -DPEERQ_DOWNLOAD=ON")
  endif()
  if(FETCHCONTENT_FULLY_DISCONNECTED)
    string(APPEND permissions " -DFETCHCONTENT_FULLY_DISCONNECTED=OFF")
  endif()
  peerq_source_location(${id})
  peerq_download_path(${id})
  if(is_remote AND permissions AND NOT EXISTS "${download}")
    peerq_source_advice(${id})
    string(APPEND peerq_problems "The sources of ${name} are needed, because ${reason}, "
      "but downloads are forbidden. ${advice} To allow the download:${permissions}.\n")
    return(PROPAGATE peerq_problems)
  endif()
endfunction()

function(peerq_source_error id problem)
  peerq_source_advice(${id})
  message(FATAL_ERROR "${problem}\n${advice}")
endfunction()

function(peerq_check_archive id archive origin)
  file(SHA256 "${archive}" found)
  if(NOT found STREQUAL peerq_${id}_sha256)
    peerq_source_error(${id} "${origin} is not the pinned archive of ${peerq_${id}_name}: its SHA-256 is \
${found}, not ${peerq_${id}_sha256}. To use other sources that you trust, unpack them: a folder has no hash.")
  endif()
endfunction()

# Sets `folder` to the unpacked sources of a library. The download is not left to FetchContent, whose errors
# cannot name a way out.
function(peerq_fetch id)
  peerq_source_location(${id})
  if(IS_DIRECTORY "${source}")
    set(folder "${source}" PARENT_SCOPE)
    return()
  endif()
  if(source MATCHES "^[a-z]+://")
    peerq_download_path(${id})
    if(NOT EXISTS "${download}")
      message(STATUS "Downloading ${source}")
      file(DOWNLOAD "${source}" "${download}.part" STATUS status TLS_VERIFY ON INACTIVITY_TIMEOUT 60)
      list(POP_FRONT status code)
      if(NOT code EQUAL 0)
        peerq_source_error(${id} "Downloading ${source} failed: ${status}.")
      endif()
      peerq_check_archive(${id} "${download}.part" "${source}")
      file(RENAME "${download}.part" "${download}")
    endif()
    set(source "${download}")
  elseif(NOT EXISTS "${source}")
    peerq_source_error(${id} "${source} does not exist.")
  endif()
  peerq_check_archive(${id} "${source}" "${source}")

  set(FETCHCONTENT_FULLY_DISCONNECTED OFF) # the archive is local, and must still be unpacked
  string(TOLOWER "peerq_${id}" content)
  FetchContent_Declare(${content} URL "${source}" URL_HASH SHA256=${peerq_${id}_sha256})
  FetchContent_MakeAvailable(${content})
  FetchContent_GetProperties(${content} SOURCE_DIR folder)
  return(PROPAGATE folder)
endfunction()

# peerq_copy_sources(<id> <from> <to> <files>...): the build compiles copies, so that it writes nothing into
# the user's folder and reads no header that an earlier build left there.
function(peerq_copy_sources id from to)
  foreach(file IN LISTS ARGN)
    if(NOT EXISTS "${from}/${file}")
      peerq_source_error(${id} "${from}/${file} is missing from the sources of ${peerq_${id}_name}.")
    endif()
    configure_file("${from}/${file}" "${to}/${file}" COPYONLY)
  endforeach()
endfunction()

# peerq_write_names(<output> <files>...): writes a header that renames each function and variable that the
# files declare or define with external linkage. Both libraries start such declarations in column one.
# tests/release/platforms/without_libraries.sh checks the resulting symbols.
function(peerq_write_names output)
  set(names "")
  set(type "[A-Za-z][A-Za-z0-9_ \t*]*[ \t*]")
  foreach(file IN LISTS ARGN)
    file(READ "${file}" text)
    string(REGEX MATCHALL "\n(${type}[A-Za-z]|[a-z])[A-Za-z0-9_]*( =|\\()" found "${text}")
    list(FILTER found EXCLUDE REGEX "^\n(static|typedef) |__attribute__")
    list(TRANSFORM found REPLACE "^.*[\n \t*]([A-Za-z0-9_]+)( =|\\()$" "#define \\1 peerq_\\1\n")
    list(APPEND names ${found})
  endforeach()
  list(JOIN names "" names)
  # An empty RAFT_API keeps libraft's functions out of what a shared library exports.
  file(CONFIGURE OUTPUT "${output}" CONTENT "#pragma once\n#define RAFT_API\n${names}")
endfunction()

# peerq_bundled_library(<package> <root> <header> <sources>...): the object library peerq_bundled_<package>.
# <root>/public has the header that peerq includes in place of the system's.
function(peerq_bundled_library package root header)
  cmake_path(GET header FILENAME name)
  file(CONFIGURE OUTPUT "${root}/public/${name}" CONTENT
    "#pragma once\n#pragma GCC system_header\n#include \"../names.h\"\n#include \"../${header}\"\n")
  set(target peerq_bundled_${package})
  add_library(${target} OBJECT ${ARGN})
  set_target_properties(${target} PROPERTIES C_STANDARD 11 C_EXTENSIONS ON C_VISIBILITY_PRESET hidden
    POSITION_INDEPENDENT_CODE ON UNITY_BUILD OFF C_CLANG_TIDY "" EXPORT_COMPILE_COMMANDS OFF
    PEERQ_PUBLIC_DIR "${root}/public")
  target_compile_definitions(${target} PRIVATE _GNU_SOURCE)
  # Assertions stay on in every build type. LMDB reads unaligned numbers and shares its reader table without
  # locks on purpose, which two of the sanitizers would report.
  target_compile_options(${target} PRIVATE
    -w -UNDEBUG -fstack-protector-strong -fno-sanitize=undefined,thread "SHELL:-include \"${root}/names.h\"")

  # For tests and benchmarks, which also link the core library. A shared one hides its copy.
  if(NOT TARGET ${package}::${package})
    add_library(${package}::${package} INTERFACE IMPORTED)
    set_target_properties(${package}::${package} PROPERTIES
      SYSTEM OFF INTERFACE_INCLUDE_DIRECTORIES "${root}/public")
    if(BUILD_SHARED_LIBS)
      target_sources(${package}::${package} INTERFACE $<TARGET_OBJECTS:${target}>)
    endif()
  endif()
endfunction()

# This and peerq_bundle_raft set PEERQ_<ID>_FOLDER to the unpacked sources.
function(peerq_bundle_lmdb)
  peerq_fetch(LMDB)
  set(PEERQ_LMDB_FOLDER "${folder}" PARENT_SCOPE)
  if(NOT EXISTS "${folder}/lmdb.h")
    cmake_path(APPEND folder libraries liblmdb)
  endif()
  set(root "${PROJECT_BINARY_DIR}/bundled/lmdb")
  peerq_copy_sources(LMDB "${folder}" "${root}" lmdb.h mdb.c midl.h midl.c)
  peerq_copy_sources(LMDB "${folder}" "${PEERQ_BUNDLED_LICENSES}/lmdb" COPYRIGHT LICENSE)
  peerq_check_lmdb("${folder}/lmdb.h" version problem)
  if(problem)
    peerq_source_error(LMDB "${problem}.")
  endif()
  peerq_write_names("${root}/names.h" "${root}/lmdb.h" "${root}/midl.h")
  peerq_bundled_library(LMDB "${root}" lmdb.h "${root}/mdb.c" "${root}/midl.c")
endfunction()

# Only the step engine is compiled, which needs nothing but libc.
function(peerq_bundle_raft)
  peerq_fetch(RAFT)
  set(PEERQ_RAFT_FOLDER "${folder}" PARENT_SCOPE)
  set(root "${PROJECT_BINARY_DIR}/bundled/raft")
  peerq_copy_sources(RAFT "${folder}" "${root}" include/raft.h.in)
  peerq_check_raft("${folder}/include/raft.h.in" version problem)
  if(problem)
    peerq_source_error(RAFT "${problem}.")
  endif()
  set(sources byte client configuration convert election entry err heap membership message progress raft
    random recv recv_append_entries recv_append_entries_result recv_install_snapshot recv_request_vote
    recv_request_vote_result recv_timeout_now replication restore state timeout tracing trail)
  list(TRANSFORM sources REPLACE "^(.+)$" "src/\\1.c")
  file(GLOB headers RELATIVE "${folder}" "${folder}/src/*.h")
  peerq_copy_sources(RAFT "${folder}" "${root}" ${sources} ${headers})
  peerq_copy_sources(RAFT "${folder}" "${PEERQ_BUNDLED_LICENSES}/raft" LICENSE)
  set(enable_v0 no) # libraft's older interface, which does its own I/O
  configure_file("${root}/include/raft.h.in" "${root}/include/raft.h" @ONLY)
  list(TRANSFORM sources PREPEND "${root}/")
  peerq_write_names("${root}/names.h" ${sources})
  peerq_bundled_library(Raft "${root}" include/raft.h ${sources})
endfunction()

# peerq_use_header(<target> <package>): lets the target include the header of the chosen library.
function(peerq_use_header target package)
  string(TOUPPER ${package} id)
  if(NOT PEERQ_${id}_IS_BUNDLED)
    target_include_directories(${target} SYSTEM PRIVATE "${${id}_INCLUDE_DIR}")
    return()
  endif()
  # First, because the include path of the enclosing project may have another header of that name.
  get_target_property(directory peerq_bundled_${package} PEERQ_PUBLIC_DIR)
  target_include_directories(${target} BEFORE PRIVATE "${directory}")
endfunction()

# peerq_use_library(<target> <package>): links the system's library, or adds the bundled one's objects.
function(peerq_use_library target package)
  string(TOUPPER ${package} id)
  if(NOT PEERQ_${id}_IS_BUNDLED)
    target_link_libraries(${target} PRIVATE ${package}::${package})
    return()
  endif()
  target_sources(${target} PRIVATE $<TARGET_OBJECTS:peerq_bundled_${package}>)
  peerq_use_header(${target} ${package})
endfunction()
