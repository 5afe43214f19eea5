# Every header compiles alone, included twice: one translation unit per header, not part of `all`. ./run check
# and ./run test --all build the installed headers except the engine's, and ./run soak --only separate
# builds all of them.

# peerq_header_target(<target> <root> [<arguments of list(FILTER)>]): an object library out of the headers
# below root.
function(peerq_header_target target root)
  file(GLOB_RECURSE headers CONFIGURE_DEPENDS RELATIVE "${root}" "${root}/*.hpp")
  if(ARGN)
    list(FILTER headers ${ARGN})
  endif()
  set(sources)
  foreach(header IN LISTS headers)
    # A source that includes its own header first already shows that the header compiles alone.
    cmake_path(REPLACE_EXTENSION header cpp OUTPUT_VARIABLE own_source)
    if(EXISTS "${root}/${own_source}")
      file(STRINGS "${root}/${own_source}" first_include REGEX "^#include" LIMIT_COUNT 1)
      cmake_path(GET header FILENAME file_name)
      if(first_include MATCHES "[\"/]${file_name}\"")
        continue()
      endif()
    endif()
    string(MAKE_C_IDENTIFIER "${header}" name)
    set(source "${CMAKE_CURRENT_BINARY_DIR}/${target}/${name}.cpp")
    file(CONFIGURE OUTPUT "${source}" CONTENT "#include \"@header@\"\n#include \"@header@\"\n" @ONLY)
    list(APPEND sources "${source}")
  endforeach()
  if(sources)
    add_library(${target} OBJECT EXCLUDE_FROM_ALL ${sources})
    if(root STREQUAL "${PROJECT_SOURCE_DIR}/include")
      peerq_target(${target} AS_USER)
    else()
      peerq_target(${target})
    endif()
    target_include_directories(${target} PRIVATE "${root}")
    target_link_libraries(${target} PRIVATE peerq_test_support)
    target_compile_options(${target} PRIVATE -O0 -g0)
    add_dependencies(peerq_headers ${target})
    list(LENGTH sources count)
  endif()
endfunction()

add_custom_target(peerq_headers)
if(NOT PEERQ_SANITIZE)
  peerq_header_target(peerq_headers_public "${PROJECT_SOURCE_DIR}/include" EXCLUDE REGEX /engine/)
  peerq_header_target(peerq_headers_engine "${PROJECT_SOURCE_DIR}/include" INCLUDE REGEX /engine/)
  peerq_header_target(peerq_headers_lib "${PROJECT_SOURCE_DIR}/lib")
  peerq_header_target(peerq_headers_tests "${PROJECT_SOURCE_DIR}/tests")
  peerq_header_target(peerq_headers_transports "${PROJECT_SOURCE_DIR}/transports")
  if(PEERQ_BUILD_TOOLS)
    peerq_header_target(peerq_headers_tools "${PROJECT_SOURCE_DIR}/tools")
  endif()
  if(PEERQ_BUILD_BENCHMARKS)
    peerq_header_target(peerq_headers_benchmarks "${PROJECT_SOURCE_DIR}/benchmarks")
  endif()
  if(PEERQ_BUILD_EXAMPLES)
    peerq_header_target(peerq_headers_examples "${PROJECT_SOURCE_DIR}/examples")
  endif()
  if(TARGET peerq_headers_lib)
    target_include_directories(peerq_headers_lib
      PRIVATE "${PROJECT_BINARY_DIR}/lib/adapters/wire/generated")
    add_dependencies(peerq_headers_lib peerq_wire_generated)
  endif()
endif()

# Sources that only other configurations and projects build. This target puts them into
# compile_commands.json, and so under clang-tidy.
file(GLOB other_sources CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/lib/adapters/*/disabled/*.cpp"
  "${PROJECT_SOURCE_DIR}/transports/*/disabled/*.cpp" "${PROJECT_SOURCE_DIR}/tests/release/packaging/*/*.cpp"
  "${PROJECT_SOURCE_DIR}/tests/properties/fuzz/*.cpp" "${PROJECT_SOURCE_DIR}/tests/release/platforms/*/*.cpp"
  "${PROJECT_SOURCE_DIR}/tests/interfaces/python/*.cpp" "${PROJECT_SOURCE_DIR}/tests/interfaces/ways/*.cpp"
  "${PROJECT_SOURCE_DIR}/tests/interfaces/ways/*.c")
list(FILTER other_sources EXCLUDE REGEX /own_fmt/) # Debian's spdlog cannot be installed beside Catch2 3
add_library(peerq_other_sources OBJECT EXCLUDE_FROM_ALL ${other_sources})
peerq_target(peerq_other_sources)
target_link_libraries(peerq_other_sources PRIVATE peerq_test_support)

if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT PEERQ_SANITIZE)
  set(prefix "${PEERQ_TEST_PREFIX}headers")
  add_test(NAME "${prefix}: the include cost of peerq/queue.hpp is bounded"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/include_cost.sh" "${CMAKE_CXX_COMPILER}"
      "${PROJECT_SOURCE_DIR}/include")
  add_test(NAME "${prefix}: all compile under the macros of common frameworks, and keep them"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/host_macros.sh" "${PROJECT_SOURCE_DIR}/include"
      "${CMAKE_CXX_COMPILER}" "$<TARGET_PROPERTY:Boost::headers,INTERFACE_INCLUDE_DIRECTORIES>"
      "$<TARGET_PROPERTY:fmt::fmt,INTERFACE_INCLUDE_DIRECTORIES>"
    COMMAND_EXPAND_LISTS)
  add_test(NAME "${prefix}: an unsupported platform gets one error from the compiler and from CMake"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/unsupported.sh" "${PROJECT_SOURCE_DIR}" "${CMAKE_CXX_COMPILER}"
      "${CMAKE_COMMAND}")
endif()
