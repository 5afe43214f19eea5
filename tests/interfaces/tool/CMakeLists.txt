# Tests of the command line tool. Each step in a script's `# steps:` lines becomes one test (see common.sh).
file(GLOB scripts CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.sh")
if(NOT PEERQ_WITH_HTTP)
  list(FILTER scripts EXCLUDE REGEX "/http\\.sh$")
endif()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${scripts})
foreach(script IN LISTS scripts)
  get_filename_component(stem "${script}" NAME_WE)
  file(STRINGS "${script}" lines REGEX "^# steps: ")
  string(REPLACE "# steps: " "" lines "${lines}")
  string(REGEX MATCHALL "[A-Za-z0-9_]+" steps "${lines}")
  foreach(step IN LISTS steps)
    set(name "tool: ${stem}: ${step}")
    if(stem STREQUAL "tool")
      set(name "tool: ${step}")
    endif()
    add_test(NAME "${name}" COMMAND "${script}" $<TARGET_FILE:peerq_peerq> ${step})
    set_tests_properties("${name}" PROPERTIES LABELS tool TIMEOUT 120
      ENVIRONMENT "PEERQ_PRELOAD_FAIL=$<TARGET_FILE:preload_fail>")
  endforeach()
endforeach()
peerq_quick_tests(NEEDS peerq_peerq preload_fail TESTS
  "^tool: (messages|arguments|users|copies|quorum)$"
  "^tool: commands: (sending|settling|groups|schedules|redrive)$"
  "^tool: (bridge: exec_input|dead_letters: retrying|directory: server_takes_over|export: export_round_trip)$"
  "^tool: (salvage: corrupt_body|server: configuration|shards: placement|topics: publishing|unique: modes)$")
if(PEERQ_LMDB_IS_BUNDLED OR PEERQ_RAFT_IS_BUNDLED)
  message(STATUS "The tests of unsupported LMDB and libraft versions are left out: a library is compiled in")
  return()
endif()
foreach(library lmdb raft)
  add_test(NAME "tool: unsupported versions of ${library}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/versions.sh" $<TARGET_FILE:peerq_peerq> ${library}
      $<TARGET_FILE:preload_other_versions> "${PROJECT_SOURCE_DIR}")
  set_tests_properties("tool: unsupported versions of ${library}" PROPERTIES LABELS tool TIMEOUT 120)
endforeach()
