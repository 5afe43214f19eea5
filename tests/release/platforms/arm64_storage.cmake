# For CMAKE_PROJECT_peerq_INCLUDE in arm64.sh: adds peerq_storage_tests, the tests of
# tests/integration/storage without the rest of that suite, which takes ten times as long to compile.
function(peerq_storage_tests)
  set(suite "${PROJECT_SOURCE_DIR}/tests/integration")
  file(GLOB sources CONFIGURE_DEPENDS "${suite}/storage/*.cpp" "${suite}/support/*.cpp")
  # It executes its own program again, which a process under qemu-user cannot do.
  list(REMOVE_ITEM sources "${suite}/storage/backup_outside.cpp")
  find_package(Catch2 3 REQUIRED CONFIG)
  add_executable(peerq_storage_tests EXCLUDE_FROM_ALL ${sources})
  peerq_target(peerq_storage_tests)
  set_target_properties(peerq_storage_tests PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
  target_link_libraries(peerq_storage_tests PRIVATE peerq_test_support Catch2::Catch2WithMain)
endfunction()
cmake_language(DEFER CALL peerq_storage_tests)
