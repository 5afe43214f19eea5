# Tests of the project's own scripts.
foreach(part layers imports text steps lint apt soak planted bench servers figures tests ci symbols)
  add_test(NAME "${PEERQ_TEST_PREFIX}house: ${part}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/house.sh" "${PROJECT_SOURCE_DIR}" ${part})
  set_tests_properties("${PEERQ_TEST_PREFIX}house: ${part}" PROPERTIES LABELS house TIMEOUT 300)
endforeach()

set(libraries peerq_core peerq_testkit ${PEERQ_TRANSPORTS})
list(REMOVE_ITEM libraries peerq_shm) # it is empty: the core library contains that transport
if(PEERQ_WITH_HTTP)
  list(APPEND libraries peerq_http)
endif()
list(TRANSFORM libraries REPLACE ".+" "$<TARGET_FILE:\\0>")
set(name "${PEERQ_TEST_PREFIX}house: the static libraries have no symbol of a dependency")
add_test(NAME "${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/symbols.sh" ${libraries})
set_tests_properties("${name}" PROPERTIES LABELS house TIMEOUT 60)

set(name "${PEERQ_TEST_PREFIX}house: ./run installs or lists what other systems lack")
add_test(NAME "${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/systems.sh" "${PROJECT_SOURCE_DIR}")
set_tests_properties("${name}" PROPERTIES LABELS house TIMEOUT 300)

set(name "${PEERQ_TEST_PREFIX}house: every machine has the same units, which an edited source leaves")
add_test(NAME "${name}"
  COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/units.sh" "${PROJECT_SOURCE_DIR}" "${CMAKE_CXX_COMPILER}")
set_tests_properties("${name}" PROPERTIES LABELS house TIMEOUT 300)

foreach(part Driver Steps)
  string(TOLOWER "${PEERQ_TEST_PREFIX}house: the ${part} of release-check" name)
  add_test(NAME "${name}" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/test_release_check.py" ${part})
  set_tests_properties("${name}" PROPERTIES LABELS house TIMEOUT 300
    ENVIRONMENT "PEERQ_TEST_BUILD_DIR=${PROJECT_BINARY_DIR}")
endforeach()
