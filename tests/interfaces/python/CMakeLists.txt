# Tests of the Python package in lib/bindings/python, on this tree's C library (see support.py).

add_executable(peerq_python_consumer consumer.cpp)
peerq_target(peerq_python_consumer)
target_link_libraries(peerq_python_consumer PRIVATE peerq::peerq)

# peerq_python_test(<name> <labels> <interpreter> <script> <arguments of unittest>...)
function(peerq_python_test name labels interpreter script)
  add_test(NAME "python: ${name}" COMMAND ${interpreter} -B "${CMAKE_CURRENT_SOURCE_DIR}/${script}" ${ARGN})
  set(environment "PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>" "PEERQ_TEST_TOOL=$<TARGET_FILE:peerq_peerq>"
    "PEERQ_TEST_CONSUMER=$<TARGET_FILE:peerq_python_consumer>"
    "PEERQ_TEST_SYNC_CONTROL=$<TARGET_FILE:preload_sync_control>")
  set(timeout 600)
  if("matrix" IN_LIST labels)
    list(APPEND environment PEERQ_TEST_LONG=1)
    set(timeout 7200)
  endif()
  set_tests_properties("python: ${name}" PROPERTIES
    LABELS "python;${labels}" TIMEOUT ${timeout} PROCESSORS 2 COST ${starts_early}
    ENVIRONMENT "${environment}")
endfunction()

peerq_python_test("queues, messages, batches and transactions" "" python3 test_api.py)
peerq_python_test("each queue option in Python, C, the tool and an export" "" python3 test_queue_options.py)
peerq_python_test("listings, retries, schedules, requests and monitoring" "" python3 test_management.py)
peerq_python_test("calls into C for a batch" "" python3 test_crossings.py)
peerq_python_test("topics" "" python3 test_topics.py)
peerq_python_test("JSON, UUIDs, many messages and wrong arguments" "" python3 test_values.py)
peerq_python_test("waiting until a queue is empty" "" python3 test_drain.py)
peerq_python_test("the library's warnings in logging" "" python3 test_logging.py Threads)
peerq_python_test("jobs that kill their process (S71)" "" python3 test_crashing_jobs.py)
peerq_python_test("temporary services" "" python3 test_temporary.py)
peerq_python_test("asyncio" "" python3 test_asyncio.py)
peerq_python_test("failed, interrupted and unsettled jobs" "" python3 test_settlement.py)
peerq_python_test("settling a batch" "" python3 test_batches.py)
peerq_python_test("receiving ahead (S126)" "" python3 test_receive_ahead.py)
peerq_python_test("counted, hanging and failed syncs" "" python3 test_syncs.py
  Counting Stopping Hanging Failing)
peerq_python_test("common idioms" "" python3 test_idioms.py)
peerq_python_test("fork, Ctrl-C and exit" "" python3 test_processes.py)
peerq_python_test("workers on threads and tasks" "" python3 test_worker.py)
peerq_python_test("handlers that return sends or take batches (S127, S128)" "" python3 test_worker_results.py)
peerq_python_test("worker processes" "" python3 test_work_command.py)
peerq_python_test("workers and the tool as process 1" "" python3 test_first_process.py)
peerq_python_test("handlers that fail or hang" "" python3 test_worker_faults.py Failures Hangs)
peerq_python_test("the examples of workers" docs python3 test_worker_examples.py)
peerq_python_test("which process hosts a directory" "" python3 test_hosts.py)
peerq_python_test("clusters and connections" "" python3 test_cluster.py)
peerq_python_test("the examples of the manual" docs python3 test_manual.py)
peerq_quick_tests(NEEDS peerq_c peerq_peerq TESTS
  "^python: (queues, messages, batches and transactions|topics|asyncio|temporary services)$")
# These need Debian's packages, which only Debian's interpreter sees.
peerq_python_test("gevent" celery /usr/bin/python3 test_syncs.py Gevent)
peerq_python_test("the library's warnings under gevent" celery /usr/bin/python3 test_logging.py Gevent)
peerq_python_test("workers under gevent" celery /usr/bin/python3 test_worker_faults.py Gevent)
peerq_python_test("gunicorn feeds a C++ consumer through reloads and kills" clients /usr/bin/python3
  test_gunicorn.py)
peerq_python_test("the kombu transport" celery /usr/bin/python3 test_kombu.py)
peerq_python_test("Celery's pools" celery /usr/bin/python3 test_celery.py Prefork Threads Solo Gevent)
peerq_python_test("Celery's workers" celery /usr/bin/python3 test_celery.py Workers Scale)
peerq_python_test("Celery with crashes and outages" celery /usr/bin/python3 test_celery_faults.py)
peerq_python_test("Celery's chains, chords and retries in an outage" celery /usr/bin/python3
  test_celery_outages.py)
peerq_python_test("when Celery's tasks are acknowledged" celery /usr/bin/python3 test_celery_attempts.py)
peerq_python_test("Celery's chains through an outage and a full disk" celery /usr/bin/python3
  test_celery_chains.py Chains)
peerq_python_test("kombu's fan-out exchanges and mailboxes" celery /usr/bin/python3 test_fanout.py)
peerq_python_test("Celery's remote control" celery /usr/bin/python3 test_celery_control.py)
peerq_python_test("no secret in any output" celery /usr/bin/python3 test_secrets.py)
peerq_python_test("moving Celery from Redis" celery /usr/bin/python3 test_celery_manual.py)
peerq_python_test("pip installs the wheel" packaging /usr/bin/python3 test_install.py Wheel)

peerq_python_test("1,000 exits with open handles" matrix python3 test_processes.py Exit)
peerq_python_test("200 kills of worker processes" matrix python3 test_work_command.py -k kills_of_children)
peerq_python_test("memory after 10,000 failed jobs" matrix python3 test_worker_faults.py -k memory)
peerq_python_test("gunicorn through many reloads and kills" matrix /usr/bin/python3 test_gunicorn.py)
peerq_python_test("Celery with 200 kills and 100,000 delayed tasks" matrix /usr/bin/python3
  test_celery.py Scale)
peerq_python_test("Celery's pools through outages of 4 s and 60 s" matrix /usr/bin/python3
  test_celery_outages.py Orders)
peerq_python_test("2,000 chains for each of Celery's pools through outages and a full disk" matrix
  /usr/bin/python3 test_celery_chains.py)
peerq_python_test("remote control of 300 workers" matrix /usr/bin/python3 test_fanout.py -k more_workers)
peerq_python_test("pip builds the package from a git URL" matrix /usr/bin/python3 test_install.py Git)
