# Each <name>.cpp or folder <name>/ becomes the program example_<name>; ./run example NAME runs it.
# Examples use only the public headers and targets, and fmt for output.
# It also runs the Python examples, <name>/<name>.py, whose tests are in tests/interfaces/python.
include(PeerqTests)

# Skip an example whose library is missing, unless PEERQ_BUILD_ALL_EXAMPLES is on.
set(skipped "")
foreach(requirement "email CURL" "media PNG")
  separate_arguments(requirement)
  list(GET requirement 0 example)
  list(GET requirement 1 package)
  if(PEERQ_BUILD_ALL_EXAMPLES)
    find_package(${package} REQUIRED)
  else()
    find_package(${package} QUIET)
  endif()
  if(NOT ${package}_FOUND)
    message(STATUS "Skipping the example ${example}: it needs ${package}")
    list(APPEND skipped ${example})
  endif()
endforeach()
find_package(PkgConfig QUIET)
if(PkgConfig_FOUND)
  pkg_check_modules(LIBUV QUIET IMPORTED_TARGET libuv)
endif()
if(NOT LIBUV_FOUND)
  if(PEERQ_BUILD_ALL_EXAMPLES)
    message(FATAL_ERROR "PEERQ_BUILD_ALL_EXAMPLES needs libuv and pkg-config")
  endif()
  message(STATUS "Skipping the example libuv: it needs libuv and pkg-config")
  list(APPEND skipped libuv)
endif()
if(PEERQ_BUILD_MQTT_EXAMPLE)
  find_package(PkgConfig REQUIRED)
  pkg_check_modules(MOSQUITTO REQUIRED IMPORTED_TARGET libmosquitto>=2)
else()
  list(APPEND skipped mqtt)
endif()
peerq_programs(example_ LINK peerq::peerq fmt::fmt WITHOUT ${skipped})

# Registers an example as a test, which must exit with 0 and print a line that matches a regular expression.
function(peerq_example_test test program line)
  if(program IN_LIST skipped)
    return()
  endif()
  cmake_parse_arguments(arg "" "STATUS;RUNS;LABEL;MIN_WARNINGS;MAX_WARNINGS" "ARGUMENTS" ${ARGN})
  list(JOIN arg_ARGUMENTS " " arguments)
  set(settings "-DPROGRAM=$<TARGET_FILE:example_${program}>" "-DEXPECT=${line}"
    "-DDIRECTORY=${CMAKE_CURRENT_BINARY_DIR}/${test}.run" "-DARGUMENTS=${arguments}")
  foreach(setting STATUS RUNS MIN_WARNINGS MAX_WARNINGS)
    if(DEFINED arg_${setting})
      list(APPEND settings "-D${setting}=${arg_${setting}}")
    endif()
  endforeach()
  add_test(NAME "${PEERQ_TEST_PREFIX}example: ${test}"
    COMMAND "${CMAKE_COMMAND}" ${settings} -P "${CMAKE_CURRENT_SOURCE_DIR}/run_example.cmake")
  set(labels example ${arg_LABEL})
  set_tests_properties("${PEERQ_TEST_PREFIX}example: ${test}" PROPERTIES LABELS "${labels}" TIMEOUT 300)
endfunction()

if(PEERQ_BUILD_TESTS)
  peerq_example_test("hello" hello "received: hello")
  peerq_example_test("work_queue" work_queue "10 orders shipped, 2 dead-lettered, 5 failed attempts")
  peerq_example_test("typed" typed "2 orders received")
  peerq_example_test("pipeline" pipeline "7200 letters")
  peerq_example_test("batch" batch "1000 messages received and deleted")
  peerq_example_test("coroutines" coroutines "5 questions answered")
  peerq_example_test("host_executor" host_executor "20 pings received by a node without threads")
  peerq_example_test("libuv" libuv "12 jobs done on the loop, up to [2-4] at once")
  if(NOT "libuv" IN_LIST skipped)
    set(test "${PEERQ_TEST_PREFIX}example: libuv stops once after two signals")
    add_test(NAME "${test}"
      COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/../tests/project/docs/libuv_example.py"
      $<TARGET_FILE:example_libuv>)
    set_tests_properties("${test}" PROPERTIES LABELS example TIMEOUT 300)
  endif()
  peerq_example_test("own_transport" own_transport "[1-9][0-9]* cases, 0 failed" RUNS 1)
  peerq_example_test("email" email "20 mails delivered, 1 duplicate skipped, 2 dead-lettered: 550 .*")
  peerq_example_test("media" media
    "[1-9][0-9]* thumbnails written, 1 broken file refused, 1 job waited for its window")
  peerq_example_test("media reports missing images" media "media: no PNG files in no/such/folder"
    STATUS 1 ARGUMENTS media.peerq no/such/folder)
  peerq_example_test("recommender" recommender
    "[0-9]+ events counted in [0-9]+ batches, 3 queries answered before [1-9][0-9]* recomputations")
  peerq_example_test("recommender reports a missing file" recommender ".*cannot read no/such/file,.*"
    STATUS 1 ARGUMENTS recommender.peerq no/such/file)
  peerq_example_test("mqtt" mqtt "100 readings reached the subscriber, through 2 outages" LABEL matrix)
  peerq_example_test("cluster" cluster "30 jobs done, although one of three peers was lost")
  peerq_example_test("spread" spread "4 shards on 4 peers")
  peerq_example_test("standalone" standalone "16 jobs done, 1 dead-lettered, 0 left")
  # Its six dead letters must be logged. The rest are peers that cannot reach one that is down.
  peerq_example_test("demo loses nothing" demo "records 30000.lost 0" RUNS 1 MIN_WARNINGS 6 MAX_WARNINGS 45
    ARGUMENTS --records 10000)
  # It mostly waits, so it starts first.
  set_tests_properties("${PEERQ_TEST_PREFIX}example: demo loses nothing" PROPERTIES COST 100)
  peerq_example_test("demo refuses wrong arguments" demo ".*Value 5 not in range.*" STATUS 2 RUNS 1
    ARGUMENTS --records 5)
  peerq_example_test("demo refuses a missing file" demo ".*no/such/file.*" STATUS 2 RUNS 1
    ARGUMENTS no/such/file)
  peerq_quick_tests(NEEDS example_hello example_demo TESTS "example: (hello|demo loses nothing)$")
endif()
