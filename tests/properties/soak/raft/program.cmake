# In this order: what one peer shows is tried before what takes a group.
target_sources(${program} PRIVATE
  "${PROJECT_SOURCE_DIR}/tests/unit/adapters/replication/raft_rules_test.cpp"
  "${PROJECT_SOURCE_DIR}/tests/unit/adapters/replication/raft_group_rules_test.cpp")
target_link_libraries(${program} PRIVATE Catch2::Catch2)
