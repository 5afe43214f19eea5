# Tests of the project's own scripts.
foreach(part layers text lint apt soak planted bench servers headline tests)
  add_test(NAME "${PEERQ_TEST_PREFIX}house: ${part}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/house.sh" "${PROJECT_SOURCE_DIR}" ${part})
  set_tests_properties("${PEERQ_TEST_PREFIX}house: ${part}" PROPERTIES LABELS house TIMEOUT 60)
endforeach()
