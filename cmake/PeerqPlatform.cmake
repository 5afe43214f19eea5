# Adapts to the platform, before any dependency is looked for.

# Stops with one error if peerq does not support it. The conditions and their messages are in
# peerq/base/platform.hpp.
function(peerq_check_platform)
  set(header "${PROJECT_SOURCE_DIR}/include/peerq/base/platform.hpp")
  set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
  try_compile(supported SOURCE_FROM_CONTENT platform.cpp "#include \"${header}\"\n"
    NO_CACHE CXX_STANDARD 20 OUTPUT_VARIABLE output)
  # After a failure for any other reason, the build shows the compiler's own message.
  file(STRINGS "${header}" reasons REGEX "^#include <peerq ")
  list(TRANSFORM reasons REPLACE "^#include <(.*)>$" "\\1")
  foreach(reason IN LISTS reasons)
    string(FIND "${output}" "${reason}" position)
    if(NOT supported AND position GREATER -1)
      # CMake does not wrap a line that begins with a space.
      message(FATAL_ERROR " ${reason} (docs/manual/start/platforms.md)")
    endif()
  endforeach()
endfunction()

peerq_check_platform()

# A compiler from a conda environment has its own C library and cannot use the headers in /usr/include.
# CMake would still prefer those, and pair them with the environment's libraries.
cmake_path(GET CMAKE_CXX_COMPILER PARENT_PATH peerq_compiler_prefix)
cmake_path(GET peerq_compiler_prefix PARENT_PATH peerq_compiler_prefix)
if(IS_DIRECTORY "${peerq_compiler_prefix}/conda-meta")
  list(APPEND CMAKE_PREFIX_PATH "${peerq_compiler_prefix}")
  list(APPEND CMAKE_SYSTEM_IGNORE_PREFIX_PATH / /usr)
endif()

# A libstdc++ that was configured for a glibc before 2.30, as conda-forge's is, measures every timed wait of a
# condition variable by the wall clock. A step of that clock back would stop peerq's timers for as long.
include(CheckCXXSourceCompiles)
check_cxx_source_compiles("
  #include <pthread.h>
  #include <cstddef>
  #if !defined(__GLIBCXX__) || defined(_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT)
  #error its waits use the monotonic clock
  #endif
  auto* function = &pthread_cond_clockwait;
  int main() {}" PEERQ_MUST_ENABLE_CLOCKWAIT)

# peerq_monotonic_waits(<target>): makes the target's timed waits use the monotonic clock.
function(peerq_monotonic_waits target)
  if(PEERQ_MUST_ENABLE_CLOCKWAIT)
    target_compile_definitions(${target} PRIVATE _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1)
  endif()
endfunction()
