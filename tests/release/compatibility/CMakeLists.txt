# The data that each release stored opens whole.
# golden/ holds what the first release (fba3c0e) wrote, golden/second/ what the second (c47ddd2) wrote,
# golden/third/ what the third (a7d0634) wrote, golden/fourth/ what the fourth (2178c950) wrote,
# golden/fifth/ what the fifth (9579db96) wrote, and golden/sixth/ what the sixth (31c220f4) wrote.
# golden/sixth_format_6/ is the same after `retry_now`, which raises the format from 5 to 6.
# golden/seventh/ holds what the seventh (e813f416) wrote, in format 7.
#
# In the clusters from the fourth release on, one peer was closed, so its checkpoint has the state digest that
# the release computed. The other two must reach that digest by replaying their logs. A peer saves its catalog
# after each change of a queue, so only the single nodes have a long catalog log to replay.

file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/program/*.cpp")
add_executable(compatibility)
peerq_add_program_units(compatibility sources)
peerq_target(compatibility)
target_include_directories(compatibility PRIVATE "${PROJECT_SOURCE_DIR}/tests")
target_link_libraries(compatibility PRIVATE peerq::peerq fmt::fmt ${CMAKE_DL_LIBS})

function(peerq_compatibility_test name)
  add_test(NAME "compatibility: ${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/compatibility.sh" ${ARGN}
    COMMAND_EXPAND_LISTS)
  set_tests_properties("compatibility: ${name}" PROPERTIES LABELS compatibility TIMEOUT 600 PROCESSORS 2)
endfunction()

set(program $<TARGET_FILE:compatibility>)
foreach(release first second third fourth fifth sixth sixth_format_6 seventh)
  peerq_compatibility_test("a node's directory of the ${release} release opens whole"
    ${release} node ${program})
  peerq_compatibility_test("a cluster's directories of the ${release} release open whole"
    ${release} cluster ${program})
  peerq_compatibility_test("a backup of the ${release} release is restored whole"
    ${release} backup ${program})
endforeach()
peerq_compatibility_test("the features of the seventh release keep its format" seventh format ${program})

if(PEERQ_BUILD_TOOLS)
  add_library(compatibility_clock MODULE clock_preload.cpp program/wall_clock.cpp)
  peerq_target(compatibility_clock)
  target_link_libraries(compatibility_clock PRIVATE ${CMAKE_DL_LIBS})
  add_dependencies(compatibility compatibility_clock peerq_peerq)
  foreach(release second third fourth fifth sixth sixth_format_6 seventh)
    peerq_compatibility_test("an export of the ${release} release is imported whole"
      ${release} export ${program} $<TARGET_FILE:peerq_peerq> $<TARGET_FILE:compatibility_clock>)
  endforeach()
endif()

if(PEERQ_BUILD_EXAMPLES AND PEERQ_BUILD_TOOLS AND PEERQ_WITH_C AND PEERQ_WITH_HTTP)
  add_subdirectory(last_release)
endif()
