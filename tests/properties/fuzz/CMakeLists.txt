# soak_fuzz, in the tree that libFuzzer watches (preset fuzz).
execute_process(COMMAND "${CMAKE_CXX_COMPILER}" -print-resource-dir
  OUTPUT_VARIABLE resources OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
find_library(PEERQ_LIBFUZZER "clang_rt.fuzzer_no_main-${CMAKE_SYSTEM_PROCESSOR}" REQUIRED
  PATHS "${resources}/lib/linux" NO_DEFAULT_PATH)
set(wire_tests "${PROJECT_SOURCE_DIR}/tests/unit/adapters/wire")
add_executable(soak_fuzz EXCLUDE_FROM_ALL fuzz.cpp
  "${wire_tests}/command_variants.cpp" "${wire_tests}/protocol_samples.cpp" "${wire_tests}/samples.cpp")
peerq_target(soak_fuzz)
target_link_libraries(soak_fuzz PRIVATE peerq::http peerq_test_support "${PEERQ_LIBFUZZER}")
