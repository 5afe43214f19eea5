# The sources of the quick set, which ./run test builds and runs. Each entry is a regular expression for the
# beginning of a path in tests/. The folders of the tests in other languages call peerq_quick_tests instead.
#
# The quick set must pass for any user in a container, and on a busy machine. Tag a test case [not_quick] if
# it mounts or makes a namespace, or if it takes many seconds.
set(peerq_quick_paths
  # the helpers that the others need
  "support/(certificates|naive_|net/(fault_proxy|local_peers)|test_peer)"
  "harness/(model/(catalog_|compare|holder|log_|machine|model_|open_|systems)|sim/rig|storage/)"
  "integration/support/"
  "interfaces/http/support/"

  "unit/engine/"
  "unit/adapters/storage/"
  "properties/model/short_logs"

  # a few tests of each other part
  "unit/(base|os|port)/"
  "unit/transports/(inproc|shm_channel|tcp_)"
  "unit/adapters/calendar/(schedule_test|times)"
  "unit/adapters/replication/raft_rules_test"
  "unit/adapters/runtime/thread_pool_test"
  "unit/adapters/security/(authenticator|receipt)_test"
  "unit/adapters/wire/(command_variants|golden_test|samples)"
  "unit/node/routing/redrive_test"
  "unit/testkit/(cluster|taken_state)_test"
  "integration/api/(asio_tokens|batches|consumer/handlers|transact)"
  "integration/bridge/targets"
  "integration/spread/spreading"
  "interfaces/http/(dashboard/message_display|monitoring/endpoints|sqs_actions/exchange)_test")
