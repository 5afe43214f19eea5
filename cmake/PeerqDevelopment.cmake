# What only the developers of peerq need: warnings, sanitizers, ccache, places of the outputs.
# Nothing here acts when peerq is a part of another project, unless its option is set.
include(PeerqSymbols)

# Larger groups compile in less time, but need more memory. No more than four are large.
function(peerq_default_unity_size variable)
  cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
  cmake_host_system_information(RESULT compilers QUERY NUMBER_OF_LOGICAL_CORES)
  if(compilers GREATER 4)
    set(compilers 4)
  endif()
  math(EXPR needed_mib "3500 * ${compilers}")
  math(EXPR needed_bytes "${needed_mib} * 1024 * 1024")
  set(container_bytes max)
  if(EXISTS /sys/fs/cgroup/memory.max)
    file(STRINGS /sys/fs/cgroup/memory.max container_bytes)
  endif()
  if(memory_mib LESS needed_mib OR container_bytes LESS needed_bytes)
    set(${variable} 48 PARENT_SCOPE)
  else()
    set(${variable} 200 PARENT_SCOPE)
  endif()
endfunction()
peerq_default_unity_size(unity_size)

option(PEERQ_WARNINGS "Compile peerq's own sources with many warnings" ${PROJECT_IS_TOP_LEVEL})
set(PEERQ_UNITY all CACHE STRING "Sources that are compiled in groups: all, tests or none")
set(PEERQ_UNITY_SIZE ${unity_size} CACHE STRING
  "The most library sources in a group; programs get a third as many")
set(PEERQ_SANITIZE "" CACHE STRING "Sanitizers for everything that is built, e.g. address,undefined")
set(PEERQ_SANITIZE_EXCEPT "" CACHE STRING "Checks of those sanitizers to leave out, e.g. alignment,vptr")
option(PEERQ_TEST_SAMPLE "Compile only the tests that tests/sample.cmake lists" OFF)
set(PEERQ_TEST_PREFIX "" CACHE STRING "What the names of the tests begin with in this build")

if(PROJECT_IS_TOP_LEVEL)
  if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Debug, Release, ..." FORCE)
  endif()
  find_program(PEERQ_CCACHE ccache)
  if(PEERQ_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
    set(CMAKE_CXX_COMPILER_LAUNCHER "${PEERQ_CCACHE}")
    set(CMAKE_C_COMPILER_LAUNCHER "${PEERQ_CCACHE}")
  endif()
  # __FILE__ is relative, so that a compiler cache serves every checkout.
  add_compile_options("-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=")
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=mold PEERQ_HAS_MOLD)
  if(PEERQ_HAS_MOLD)
    add_link_options(-fuse-ld=mold)
  endif()
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
  set(CMAKE_RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin")
endif()

if(PEERQ_SANITIZE)
  add_compile_options("-fsanitize=${PEERQ_SANITIZE}" -fno-omit-frame-pointer -fno-sanitize-recover=all)
  if(PEERQ_SANITIZE_EXCEPT)
    add_compile_options("-fno-sanitize=${PEERQ_SANITIZE_EXCEPT}")
  endif()
  add_link_options("-fsanitize=${PEERQ_SANITIZE}")
  add_compile_definitions(_GLIBCXX_ASSERTIONS)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    # Instrumented code is large, so quicker code generation pays. The checks are the same.
    # They go through -Xclang, because ccache 4.7 caches no command that has a bare -mllvm.
    foreach(option -fast-isel -experimental-debug-variable-locations=false -optimize-regalloc=false)
      add_compile_options("SHELL:-Xclang -mllvm -Xclang ${option}")
    endforeach()
  endif()
  if(PEERQ_SANITIZE MATCHES "thread")
    # Asio's reference counts use a fence, which the sanitizer cannot see. Boost's own counts use none.
    add_compile_definitions(BOOST_ASIO_DISABLE_STD_ATOMIC)
  endif()
  if(PEERQ_SANITIZE MATCHES "thread" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_compile_options(-Wno-tsan)
  endif()
endif()

# peerq_unity(<target> <sources>...): compiles a program's sources in groups, so that each group parses the
# headers and instantiates their templates once. Small modules (a module is a folder with its sub-folders)
# share a group, and a large one is split. The folders of tests/unit and tests/harness are modules of their
# own. For the libraries, see PeerqUnits.cmake.
function(peerq_unity target)
  if(PEERQ_UNITY STREQUAL "none")
    return()
  endif()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  math(EXPR size "(${PEERQ_UNITY_SIZE} + 2) / 3") # a source of a test is larger, and is edited more often
  set(modules)
  foreach(source IN LISTS ARGN)
    cmake_path(GET source PARENT_PATH module)
    file(RELATIVE_PATH module "${PROJECT_SOURCE_DIR}" "${module}")
    set(parents "tests/unit/(adapters|node)|tests/(unit|harness)")
    string(REGEX MATCH "^((${parents})/[^/]+|benchmarks|[^/]+(/[^/]+)?)" module "${module}")
    string(MAKE_C_IDENTIFIER "${module}" module)
    list(APPEND modules ${module})
    list(APPEND in_${module} "${source}")
  endforeach()
  list(REMOVE_DUPLICATES modules)
  foreach(module IN LISTS modules)
    # The engine's tests import its namespace into peerq::test, which makes some public names ambiguous.
    if(module STREQUAL "tests_unit_engine")
      peerq_new_groups(${target} ${module} ${size} ${in_${module}})
    else()
      peerq_shared_group(${target} ${module} ${size} ${in_${module}})
    endif()
  endforeach()
endfunction()

# peerq_group_numbers(<variable> <size> <sources>...): lists a group's number for each source, so that the
# groups are even and have at most that size.
function(peerq_group_numbers variable size)
  list(LENGTH ARGN count)
  math(EXPR groups "(${count} + ${size} - 1) / ${size}")
  set(numbers)
  foreach(position RANGE 1 ${count})
    math(EXPR number "(${position} - 1) * ${groups} / ${count}")
    list(APPEND numbers ${number})
  endforeach()
  set(${variable} "${numbers}" PARENT_SCOPE)
endfunction()

# peerq_new_groups(<target> <module> <size> <sources>...): splits the sources evenly into groups of their own.
function(peerq_new_groups target module size)
  peerq_group_numbers(numbers ${size} ${ARGN})
  foreach(source group IN ZIP_LISTS ARGN numbers)
    set_property(SOURCE "${source}" TARGET_DIRECTORY ${target} PROPERTY UNITY_GROUP "${module}_${group}")
  endforeach()
endfunction()

# peerq_shared_group(<target> <module> <size> <sources>...): adds the sources to the target's open group if
# they all fit. Otherwise they open the next one, or get groups of their own if they are too many for one.
function(peerq_shared_group target module size)
  list(LENGTH ARGN count)
  if(count GREATER size)
    peerq_new_groups(${ARGV})
    return()
  endif()
  get_target_property(group ${target} PEERQ_OPEN_GROUP)
  get_target_property(room ${target} PEERQ_OPEN_GROUP_ROOM)
  if(NOT group OR room LESS count)
    set(group ${module}_0)
    set(room ${size})
  endif()
  math(EXPR room "${room} - ${count}")
  set_property(SOURCE ${ARGN} TARGET_DIRECTORY ${target} PROPERTY UNITY_GROUP ${group})
  set_target_properties(${target} PROPERTIES PEERQ_OPEN_GROUP ${group} PEERQ_OPEN_GROUP_ROOM ${room})
endfunction()

# The language level, visibility and warnings of a target of ours.
function(peerq_target target)
  target_compile_features(${target} PUBLIC cxx_std_20)
  set_target_properties(${target} PROPERTIES
    CXX_EXTENSIONS OFF
    C_VISIBILITY_PRESET hidden
    CXX_VISIBILITY_PRESET hidden
    VISIBILITY_INLINES_HIDDEN ON
    POSITION_INDEPENDENT_CODE ON)
  peerq_limit_exports(${target})
  if(PEERQ_WARNINGS)
    target_compile_options(${target} PRIVATE
      -Wall -Wextra -Wpedantic -Wshadow
      $<$<COMPILE_LANGUAGE:CXX>:-Wnon-virtual-dtor> $<$<COMPILE_LANGUAGE:CXX>:-Woverloaded-virtual>)
  endif()
endfunction()
