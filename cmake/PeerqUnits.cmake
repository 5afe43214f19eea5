# Joins sources into translation units (a unity build), so that each unit parses the headers and instantiates
# their templates once. Large units need the least processor time. Small ones need less memory, keep more
# cores busy, and are quicker to compile again. A unit can hide a missing include, so every machine gets the
# same units, and only the number of compilers differs.

# The default size of a unit is the largest with which a compiler stays within this much memory.
set(peerq_compiler_mib 2000)

function(peerq_available_mib variable)
  cmake_host_system_information(RESULT mib QUERY TOTAL_PHYSICAL_MEMORY)
  if(EXISTS /sys/fs/cgroup/memory.max)
    file(STRINGS /sys/fs/cgroup/memory.max limit)
    if(limit MATCHES "^[0-9]+$")
      math(EXPR limit "${limit} / 1024 / 1024")
      if(limit LESS mib)
        set(mib ${limit})
      endif()
    endif()
  endif()
  set(${variable} ${mib} PARENT_SCOPE)
endfunction()

# g++ collects its garbage whenever its heap has doubled, which takes a tenth of its time and can exceed the
# planned memory. This makes it begin later, and then collect more often. The code stays the same.
function(peerq_postpone_garbage_collection target)
  math(EXPR heap_kib "${peerq_compiler_mib} * 560")
  target_compile_options(${target} PRIVATE
    "$<$<COMPILE_LANG_AND_ID:CXX,GNU>:--param=ggc-min-heapsize=${heap_kib};--param=ggc-min-expand=15>")
endfunction()

function(peerq_add_job_pool compilers)
  get_property(pools GLOBAL PROPERTY JOB_POOLS)
  if(NOT pools) # the property hides this variable
    set(pools ${CMAKE_JOB_POOLS})
  endif()
  set_property(GLOBAL PROPERTY JOB_POOLS ${pools} peerq_compilers=${compilers})
endfunction()

# Keeps Ninja from starting more of peerq's compilers than the memory holds, whatever its number of jobs.
# All projects of a build share one list of pools, which a parent may still set. So peerq adds its pool last.
function(peerq_limit_compilers mib)
  math(EXPR compilers "${mib} / ${peerq_compiler_mib}")
  if(compilers EQUAL 0)
    set(compilers 1)
  endif()
  cmake_language(EVAL CODE
    "cmake_language(DEFER DIRECTORY [[${CMAKE_SOURCE_DIR}]] CALL peerq_add_job_pool ${compilers})")
  set(CMAKE_JOB_POOL_COMPILE peerq_compilers PARENT_SCOPE)
endfunction()

set(PEERQ_UNITY all CACHE STRING "Sources that are compiled in groups: all, tests or none")
set(PEERQ_UNITY_SIZE 54 CACHE STRING "The most library sources in a group; programs get half as many")
option(PEERQ_SPLIT_EDITED "Take a source out of its group when it is edited" OFF)
set(PEERQ_EDITED_SOURCES "" CACHE STRING "The sources that PEERQ_SPLIT_EDITED has taken out, newest first")

if(NOT CMAKE_JOB_POOL_COMPILE)
  peerq_available_mib(peerq_mib)
  peerq_limit_compilers(${peerq_mib})
endif()

# With PEERQ_SPLIT_EDITED, this file lists the sources that share a unit. An edit of one makes the build run
# CMake again, which finds that the source is newer than the list.
set(peerq_joined_list "${PROJECT_BINARY_DIR}/joined_sources.txt")

# A source by itself takes as long as ten in a unit, so only the last few are kept apart. If more have changed
# at once, as after a pull, most units must be compiled anyway, and all sources return to them.
function(peerq_update_edited_sources)
  set(most 8)
  set(edited "")
  if(EXISTS "${peerq_joined_list}")
    file(STRINGS "${peerq_joined_list}" joined ENCODING UTF-8)
    foreach(source IN LISTS joined)
      if(NOT "${peerq_joined_list}" IS_NEWER_THAN "${source}")
        list(APPEND edited "${source}")
      endif()
    endforeach()
    list(REMOVE_DUPLICATES edited)
  endif()
  list(LENGTH edited count)
  if(count GREATER most)
    set(edited "")
  else()
    list(APPEND edited ${PEERQ_EDITED_SOURCES})
    list(SUBLIST edited 0 ${most} edited)
  endif()
  set_property(CACHE PEERQ_EDITED_SOURCES PROPERTY VALUE "${edited}")
  file(WRITE "${peerq_joined_list}" "")
endfunction()

if(PEERQ_SPLIT_EDITED)
  peerq_update_edited_sources()
endif()

# peerq_write_unit(<variable> <name> <source>...): sets the variable to the files that compile these sources.
# Those are one generated unit, and the sources that were edited.
function(peerq_write_unit variable name)
  set(joined "")
  set(files "")
  foreach(source IN LISTS ARGN)
    if(PEERQ_SPLIT_EDITED AND source IN_LIST PEERQ_EDITED_SOURCES)
      list(APPEND files "${source}")
    else()
      list(APPEND joined "${source}")
    endif()
  endforeach()
  list(LENGTH joined count)
  if(count GREATER 1)
    if(PEERQ_SPLIT_EDITED)
      set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${joined})
      list(JOIN joined "\n" lines)
      file(APPEND "${peerq_joined_list}" "${lines}\n")
    endif()
    list(JOIN joined "\"\n#include \"" includes)
    set(joined "${CMAKE_CURRENT_BINARY_DIR}/Unity/${name}.cxx")
    file(CONFIGURE OUTPUT "${joined}" CONTENT "#include \"@includes@\"\n" @ONLY)
  endif()
  set(${variable} ${joined} ${files} PARENT_SCOPE)
endfunction()

# peerq_join_sources(<variable> <name> <size> <source>...): sets the variable to the files that compile these
# sources, in their order, as even units of at most that size. An edited source still counts for its unit, so
# that taking it out changes no other unit.
function(peerq_join_sources variable name size)
  list(LENGTH ARGN count)
  math(EXPR units "(${count} + ${size} - 1) / ${size}")
  set(files "")
  set(unit 0)
  while(unit LESS units)
    math(EXPR begin "${unit} * ${count} / ${units}")
    math(EXPR length "(${unit} + 1) * ${count} / ${units} - ${begin}")
    list(SUBLIST ARGN ${begin} ${length} members)
    peerq_write_unit(written ${name}_${unit} ${members})
    list(APPEND files ${written})
    math(EXPR unit "${unit} + 1")
  endwhile()
  set(${variable} ${files} PARENT_SCOPE)
endfunction()

# peerq_add_units(<target> <list> <compiler option>...): adds the sources in the list to a library. Its units
# are named after the list, and have no source of another list.
function(peerq_add_units target list)
  set(files ${${list}})
  if(NOT PEERQ_UNITY MATCHES "^(tests|none)$")
    peerq_join_sources(files ${list} ${PEERQ_UNITY_SIZE} ${files})
  endif()
  target_sources(${target} PRIVATE ${files})
  set_property(SOURCE ${files} TARGET_DIRECTORY ${target} PROPERTY COMPILE_OPTIONS ${ARGN})
endfunction()

# peerq_add_program_units(<target> <list>): the same for a program or a test, whose sources are larger.
function(peerq_add_program_units target list)
  set(files ${${list}})
  if(NOT PEERQ_UNITY STREQUAL "none")
    math(EXPR size "(${PEERQ_UNITY_SIZE} + 1) / 2")
    peerq_join_sources(files ${target}_${list} ${size} ${files})
  endif()
  target_sources(${target} PRIVATE ${files})
endfunction()

# peerq_folder(<target>): adds the sources in and below the calling folder to a library, except those in
# disabled/. They share no unit with another folder, which the macros of their dependencies must not reach.
function(peerq_folder target)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cpp)
  list(FILTER sources EXCLUDE REGEX "/disabled/[^/]*$")
  peerq_add_units(${target} sources)
endfunction()
