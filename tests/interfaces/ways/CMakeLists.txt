# One list of cases for every way to use peerq (see cases.py).

add_executable(peerq_ways_cpp worker.cpp)
peerq_target(peerq_ways_cpp)
target_link_libraries(peerq_ways_cpp PRIVATE peerq::peerq)

add_executable(peerq_ways_c worker.c)
set_target_properties(peerq_ways_c PROPERTIES C_STANDARD 99 C_EXTENSIONS OFF)
target_compile_options(peerq_ways_c PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
target_link_libraries(peerq_ways_c PRIVATE peerq::c)

add_executable(peerq_ways_exit exit.cpp)
peerq_target(peerq_ways_exit)
target_link_libraries(peerq_ways_exit PRIVATE peerq::peerq OpenSSL::SSL)
if(PEERQ_WITH_HTTP)
  target_link_libraries(peerq_ways_exit PRIVATE peerq::http)
  target_compile_definitions(peerq_ways_exit PRIVATE PEERQ_TEST_HTTP)
endif()

# peerq_ways_test(<name> <class of cases.py> <further properties>...)
function(peerq_ways_test name class)
  add_test(NAME "ways: ${name}" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/cases.py" ${class})
  set(environment "PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>" "PEERQ_TEST_TOOL=$<TARGET_FILE:peerq_peerq>"
    "PEERQ_TEST_CPP_WORKER=$<TARGET_FILE:peerq_ways_cpp>" "PEERQ_TEST_C_WORKER=$<TARGET_FILE:peerq_ways_c>"
    "PEERQ_TEST_EXIT=$<TARGET_FILE:peerq_ways_exit>")
  set_tests_properties("ways: ${name}" PROPERTIES
    LABELS python TIMEOUT 600 COST ${starts_early} ENVIRONMENT "${environment}" ${ARGN})
endfunction()

peerq_ways_test("failing and cancelled jobs, a full disk, stops, a deleted queue and topics"
  Busy PROCESSORS 2)
peerq_ways_test("the same cases on three peers whose leader fails" BusyCluster PROCESSORS 4)
peerq_ways_test("30 workers outlive a leader that is paused, cut off and killed (S22)" Failover PROCESSORS 3)
peerq_ways_test("stages whose next queue is full (S94, S112)" Stages PROCESSORS 2)
peerq_ways_test("the default log, also if standard error is closed, full or broken (S125)" Log PROCESSORS 2)
peerq_ways_test("jobs that outlast their leases (S65)" Leases PROCESSORS 2)
peerq_ways_test("jobs that kill their process (S71)" Crashes PROCESSORS 2)
peerq_ways_test("an exit without close" Exit PROCESSORS 2)
peerq_ways_test("an idle minute" Idle)

add_executable(peerq_next_run next_run.cpp)
add_library(peerq_next_run_plugin MODULE next_run.cpp)
foreach(target peerq_next_run peerq_next_run_plugin)
  peerq_target(${target})
  target_link_libraries(${target} PRIVATE peerq::core)
endforeach()
add_test(NAME "ways: every host takes its time zones from the system's tzdata.zi"
  COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/time_zones.sh" $<TARGET_FILE:peerq_peerq> $<TARGET_FILE:peerq_c>
    $<TARGET_FILE:peerq_next_run> $<TARGET_FILE:peerq_next_run_plugin>)
set_tests_properties("ways: every host takes its time zones from the system's tzdata.zi"
  PROPERTIES LABELS python TIMEOUT 120)

# The table of short cases (see defaults.py), and the programs that make its calls.
add_executable(peerq_call_cpp call.cpp)
peerq_target(peerq_call_cpp)
target_link_libraries(peerq_call_cpp PRIVATE peerq::peerq)

add_executable(peerq_call_c call.c)
set_target_properties(peerq_call_c PROPERTIES C_STANDARD 99 C_EXTENSIONS OFF)
target_compile_options(peerq_call_c PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
target_link_libraries(peerq_call_c PRIVATE peerq::c)

add_test(NAME "ways: each default is right, or the call is refused (S9, S14, S16, S77, S89, S100, S109)"
  COMMAND "${CMAKE_COMMAND}" -E env "PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>"
    "PEERQ_TEST_TOOL=$<TARGET_FILE:peerq_peerq>" "PEERQ_TEST_CPP_CALL=$<TARGET_FILE:peerq_call_cpp>"
    "PEERQ_TEST_C_CALL=$<TARGET_FILE:peerq_call_c>" python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/defaults.py")
set_tests_properties(
  "ways: each default is right, or the call is refused (S9, S14, S16, S77, S89, S100, S109)"
  PROPERTIES LABELS python TIMEOUT 600)

# The table of cases for every kind of worker (see jobs.py), and the programs that run its jobs.
add_executable(peerq_job_runner_cpp job_runner.cpp)
peerq_target(peerq_job_runner_cpp)
target_link_libraries(peerq_job_runner_cpp PRIVATE peerq::peerq)

add_executable(peerq_job_runner_c job_runner.c)
set_target_properties(peerq_job_runner_c PROPERTIES C_STANDARD 99 C_EXTENSIONS OFF)
target_compile_definitions(peerq_job_runner_c PRIVATE _POSIX_C_SOURCE=200809L)
target_compile_options(peerq_job_runner_c PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
target_link_libraries(peerq_job_runner_c PRIVATE peerq::c Threads::Threads)

# peerq_jobs_test(<name> <class of jobs.py>)
function(peerq_jobs_test name class)
  add_test(NAME "ways: ${name}" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/jobs.py" ${class})
  set(environment "PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>" "PEERQ_TEST_TOOL=$<TARGET_FILE:peerq_peerq>"
    "PEERQ_TEST_CPP_RUNNER=$<TARGET_FILE:peerq_job_runner_cpp>"
    "PEERQ_TEST_C_RUNNER=$<TARGET_FILE:peerq_job_runner_c>"
    "PEERQ_TEST_SYNC_CONTROL=$<TARGET_FILE:preload_sync_control>")
  set_tests_properties("ways: ${name}" PROPERTIES LABELS python TIMEOUT 600 ENVIRONMENT "${environment}")
endfunction()

peerq_jobs_test("every worker keeps turns, order and attempts, and stops cleanly (S26, S29, S61, S110, S126)"
  Windows)
peerq_jobs_test("every worker runs a job that may crash alone, and one process drains for it (S71)" Isolation)
peerq_jobs_test("every worker judges a job by its own transaction (S76, S94)" Transactions)
peerq_jobs_test("every worker commits the sends that a handler returns (S127)" ReturnedSends)
peerq_jobs_test("every worker runs batches of jobs (S128)" Batches)
