# Tests of the command line tool. Each step in a script's `# steps:` lines becomes one test (see common.sh).
file(GLOB scripts CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.sh")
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
foreach(library lmdb raft)
  add_test(NAME "tool: unsupported versions of ${library}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/versions.sh" $<TARGET_FILE:peerq_peerq>
      $<TARGET_FILE:preload_other_versions> "${PROJECT_SOURCE_DIR}" ${library})
  set_tests_properties("tool: unsupported versions of ${library}" PROPERTIES LABELS tool TIMEOUT 120)
endforeach()
