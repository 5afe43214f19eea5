# The sources that the presets asan and tsan compile (PEERQ_TEST_SAMPLE). Each entry is a regular expression
# for the beginning of a path in tests/. A unit test that starts threads of its own is always in the sample.

# Both sanitizers: the helpers, and the code that passes objects between threads or ends threads.
set(peerq_sample_paths
  "support/(certificates|net/|paths|raw_socket|sandbox|test_peer)"
  "harness/(crash/process|fuzz/|history/body|shm/|sim/rig|storage/)"
  "(interfaces/http|integration)/support/"
  "unit/(adapters/calendar/times|adapters/runtime/|transports/)"
  "properties/conformance/transport_"
  "integration/api/(all_shards|asio|async|blocked|closing|ending|requests|stopped_sends)"
  "integration/api/consumer/(basics|coroutines|groups|stop)"
  "integration/(bridge/(lifetime|outages)|cluster/(basics|credentials)|faults/(failover|network))"
  "integration/spread/(consumer|spreading)"
  "integration/api/(drain|in_memory)"
  "integration/process/(exceptions|own_host|thread_cancellation)"
  "integration/transport/(busy_tls_server|hanging_names|server_|shm_|tcp_threads)"
  "interfaces/http/(dashboard/|server/(lifetime|tls)|sqs_actions/)")

if(PEERQ_SANITIZE MATCHES "thread") # the other code with threads
  list(APPEND peerq_sample_paths
    "integration/api/(consumer/|edit_queue|node_access|receive_from|sessions|unique)"
    "integration/cluster/(home|local|members|node_access|snapshots)"
    "integration/process/(client_monitoring|shared_directory|yielding_host)"
    "integration/(cluster/waiting|process/stderr_observer)"
    "integration/spread/(backup|cluster|rights)"
    "integration/storage/(backup\\.|journal_at_close)"
    "integration/transport/(logins|password_admission)"
    "interfaces/http/monitoring/")
else() # the engine, storage, the code that reads others' input, and connections that break
  list(APPEND peerq_sample_paths
    "support/naive_"
    "harness/model/(catalog_|compare|holder|log_|machine|model_|open_|systems)"
    "unit/(engine|adapters/(storage|wire))/"
    "sim/cluster/dead_letter_search"
    "unit/remote/(client|failover|peer_links|server)_test"
    "integration/api/(bad_input|call_forms|moved_from|node\\.|redrive|topics|transact)"
    "integration/(cluster/damage|faults/slow_reader|transport/(protocol_versions|tcp|tls\\.))"
    "interfaces/http/(server|sqs_protocol)/")
endif()
