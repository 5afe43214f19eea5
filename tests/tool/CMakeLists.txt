# The command line tool as its users have it: processes, exit statuses, words.
set(script "${CMAKE_CURRENT_SOURCE_DIR}/tool.sh")
foreach(step messages arguments writing full batches commands users strangers copies cluster
    cluster_address leaving replacing quorum removed_user old_copy full_peer forming failure pages)
  add_test(NAME "tool: ${step}" COMMAND "${script}" $<TARGET_FILE:peerq_peerq> ${step})
  set_tests_properties("tool: ${step}" PROPERTIES LABELS tool TIMEOUT 120
    ENVIRONMENT "PEERQ_PRELOAD_FAIL=$<TARGET_FILE:preload_fail>")
endforeach()
foreach(library lmdb raft)
  add_test(NAME "tool: unsupported versions of ${library}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/versions.sh" $<TARGET_FILE:peerq_peerq>
      $<TARGET_FILE:preload_other_versions> "${PROJECT_SOURCE_DIR}" ${library})
  set_tests_properties("tool: unsupported versions of ${library}" PROPERTIES LABELS tool TIMEOUT 120)
endforeach()
