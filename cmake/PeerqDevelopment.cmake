# What only the developers of peerq need: warnings, sanitizers, ccache, places of the outputs.
# Nothing here acts when peerq is a part of another project, unless its option is set.
include(PeerqSymbols)

option(PEERQ_WARNINGS "Compile peerq's own sources with many warnings" ${PROJECT_IS_TOP_LEVEL})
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

# peerq_target(<target> [AS_USER]): the language level, visibility and warnings of a target of ours. AS_USER
# compiles it as C++20, which is all that the public headers may need.
function(peerq_target target)
  target_compile_features(${target} PUBLIC cxx_std_20)
  if(NOT "AS_USER" IN_LIST ARGN)
    target_compile_features(${target} PRIVATE cxx_std_23 c_std_23)
  endif()
  set_target_properties(${target} PROPERTIES
    CXX_EXTENSIONS OFF
    C_VISIBILITY_PRESET hidden
    CXX_VISIBILITY_PRESET hidden
    VISIBILITY_INLINES_HIDDEN ON
    POSITION_INDEPENDENT_CODE ON)
  peerq_limit_exports(${target})
  peerq_postpone_garbage_collection(${target})
  if(PEERQ_WARNINGS)
    target_compile_options(${target} PRIVATE
      -Wall -Wextra -Wpedantic -Wshadow
      $<$<COMPILE_LANGUAGE:CXX>:-Wnon-virtual-dtor> $<$<COMPILE_LANGUAGE:CXX>:-Woverloaded-virtual>)
  endif()
endfunction()
