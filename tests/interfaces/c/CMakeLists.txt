# The C interface, used by a C99 program that links only libpeerq_c. interface.sh has the other checks.
add_executable(peerq_c_tests main.c arguments.c calls.c management.c messages.c processes.c requests.c
  topics.c)
set_target_properties(peerq_c_tests PROPERTIES C_STANDARD 99 C_EXTENSIONS OFF)
target_compile_definitions(peerq_c_tests PRIVATE _GNU_SOURCE)
target_compile_options(peerq_c_tests PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
target_link_libraries(peerq_c_tests PRIVATE peerq::c Threads::Threads)
if(PEERQ_SANITIZE) # the library needs the C++ part of the sanitizer's runtime
  set_target_properties(peerq_c_tests PROPERTIES LINKER_LANGUAGE CXX)
endif()

function(peerq_c_test name label)
  add_test(NAME "${PEERQ_TEST_PREFIX}c: ${name}" COMMAND ${ARGN})
  set_tests_properties("${PEERQ_TEST_PREFIX}c: ${name}" PROPERTIES LABELS ${label} TIMEOUT 600)
endfunction()

set(cases messages settling queues batches transactions calls cancelling lifetimes threads arguments
  bad_options quick_calls consumer receive_ahead
  inspecting dead_letters schedules groups directory_administration
  peer_administration log requests several_queues many_messages topics cancel_running)
foreach(case IN LISTS cases ITEMS keep_alive cluster)
  peerq_c_test(${case} c peerq_c_tests ${case})
endforeach()
peerq_quick_tests(NEEDS peerq_c_tests TESTS
  "c: (messages|settling|queues|batches|transactions|calls|arguments|consumer|topics|cluster)$")
if(PEERQ_SANITIZE OR CMAKE_CROSSCOMPILING)
  return()
endif()

peerq_c_test(fork c peerq_c_tests fork)
peerq_c_test(frozen_host c peerq_c_tests frozen_host)
peerq_c_test("processes exit with open handles" c peerq_c_tests exits)
peerq_c_test("1,000 processes exit with open handles" matrix
  "${CMAKE_COMMAND}" -E env PEERQ_TEST_EXITS=1000 $<TARGET_FILE:peerq_c_tests> exits)

set(script "${CMAKE_CURRENT_SOURCE_DIR}/interface.sh")
set(library $<TARGET_FILE:peerq_c>)
peerq_c_test("the library exports only the header's functions" c "${script}" exports ${library})
peerq_c_test("the header is C99 and has every error code" c
  "${script}" header "${CMAKE_C_COMPILER}" "${CMAKE_CXX_COMPILER}")
# These need the packages of the group `clients`.
peerq_c_test("the ABI is compatible with its description" clients "${script}" abi ${library})
peerq_c_test("valgrind finds no error and no leak" clients "${script}" valgrind $<TARGET_FILE:peerq_c_tests>
  messages batches transactions calls cancelling lifetimes quick_calls consumer receive_ahead
  inspecting requests topics)
peerq_c_test("a Ruby program uses it through ruby-ffi" clients "${script}" ruby ${library})
peerq_c_test("a JavaScript program uses it through koffi" clients
  "${script}" koffi ${library} "${CMAKE_CURRENT_BINARY_DIR}/javascript")
