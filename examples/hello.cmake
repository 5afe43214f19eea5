# The first program also runs twice at once, in a directory that does not exist yet.
if(PEERQ_BUILD_TESTS)
  set(name "${PEERQ_TEST_PREFIX}example: hello runs twice at once")
  add_test(NAME "${name}" COMMAND "${PROJECT_SOURCE_DIR}/tests/release/packaging/readme/twice_at_once.sh"
    "$<TARGET_FILE:${program}>" "${PROJECT_SOURCE_DIR}")
  set_tests_properties("${name}" PROPERTIES LABELS example TIMEOUT 300)
endif()
