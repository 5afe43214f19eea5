# What the releases promise: their stored data opens whole, and programs written against them still work.
# golden/ holds what the first release (fba3c0e) wrote, golden/second/ what the second (c47ddd2) wrote,
# golden/third/ what the third (a7d0634) wrote, golden/fourth/ what the fourth (2178c950) wrote, and
# golden/fifth/ what the fifth (9579db96) wrote.
#
# In the clusters of the fourth and fifth releases, one peer was closed, so its checkpoint has the state
# digest that the release computed. The other two must reach that digest by replaying their logs.

file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/program/*.cpp")
add_executable(compatibility)
peerq_add_program_units(compatibility sources)
peerq_target(compatibility)
target_include_directories(compatibility PRIVATE "${PROJECT_SOURCE_DIR}/tests")
target_link_libraries(compatibility PRIVATE peerq::peerq fmt::fmt ${CMAKE_DL_LIBS})

function(peerq_compatibility_test name)
  add_test(NAME "compatibility: ${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/compatibility.sh" ${ARGN}
    COMMAND_EXPAND_LISTS)
  set_tests_properties("compatibility: ${name}" PROPERTIES LABELS packaging TIMEOUT 600 PROCESSORS 2)
endfunction()

set(program $<TARGET_FILE:compatibility>)
set(compiler "${CMAKE_CXX_COMPILER}"
  "-I$<JOIN:$<REMOVE_DUPLICATES:$<TARGET_PROPERTY:compatibility,INCLUDE_DIRECTORIES>>,$<SEMICOLON>-I>")
foreach(release first second third fourth fifth)
  peerq_compatibility_test("a node's directory of the ${release} release opens whole"
    ${release} node ${program})
  peerq_compatibility_test("a cluster's directories of the ${release} release open whole"
    ${release} cluster ${program})
  set(name "the examples of the ${release} release compile unchanged")
  peerq_compatibility_test("${name}" ${release} joined ${compiler})
  if(release MATCHES "first|second")
    set_tests_properties("compatibility: ${name}" PROPERTIES LABELS matrix)
  endif()
  set(name "each example of the ${release} release compiles alone")
  peerq_compatibility_test("${name}" ${release} examples ${compiler})
  set_tests_properties("compatibility: ${name}" PROPERTIES LABELS matrix)
endforeach()
foreach(release second third fourth fifth)
  peerq_compatibility_test("a backup of the ${release} release is restored whole"
    ${release} backup ${program})
endforeach()
peerq_compatibility_test("the features of the fifth release keep its format" fifth format ${program})

if(PEERQ_BUILD_TOOLS)
  add_library(compatibility_clock MODULE clock_preload.cpp program/wall_clock.cpp)
  peerq_target(compatibility_clock)
  target_link_libraries(compatibility_clock PRIVATE ${CMAKE_DL_LIBS})
  add_dependencies(compatibility compatibility_clock peerq_peerq)
  foreach(release second third fourth fifth)
    peerq_compatibility_test("an export of the ${release} release is imported whole"
      ${release} export ${program} $<TARGET_FILE:peerq_peerq> $<TARGET_FILE:compatibility_clock>)
  endforeach()
endif()

if(PEERQ_WITH_C AND PEERQ_BUILD_TOOLS)
  foreach(release third fourth fifth)
    peerq_compatibility_test("the C programs of the ${release} release run"
      ${release} c "${CMAKE_C_COMPILER}" $<TARGET_FILE:peerq_c>)
    peerq_compatibility_test("the Python programs of the ${release} release run"
      ${release} python $<TARGET_FILE:peerq_c> $<TARGET_FILE:peerq_peerq>)
  endforeach()
endif()

set(released_examples "${CMAKE_CURRENT_SOURCE_DIR}/golden/third/examples.tar.gz")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${released_examples}")
file(ARCHIVE_EXTRACT INPUT "${released_examples}" DESTINATION "${CMAKE_CURRENT_BINARY_DIR}/third")

# Builds an example of the third release with the current library. It must print this line.
function(peerq_released_example example line)
  set(folder "${CMAKE_CURRENT_BINARY_DIR}/third/examples")
  add_executable(released_${example} "${folder}/${example}.cpp")
  target_link_libraries(released_${example} PRIVATE peerq::peerq fmt::fmt)
  set_target_properties(released_${example} PROPERTIES EXPORT_COMPILE_COMMANDS OFF) # it cannot be edited
  set(name "compatibility: the example ${example} of the third release runs")
  add_test(NAME "${name}" COMMAND "${CMAKE_COMMAND}" "-DPROGRAM=$<TARGET_FILE:released_${example}>"
    "-DEXPECT=${line}" "-DDIRECTORY=${folder}/${example}.run" -DRUNS=1 -P "${folder}/run_example.cmake")
  set_tests_properties("${name}" PROPERTIES LABELS packaging TIMEOUT 300)
endfunction()

peerq_released_example(hello "received: hello")
peerq_released_example(work_queue "10 orders shipped, 2 dead-lettered, 5 failed attempts")
peerq_released_example(typed "2 orders received")
peerq_released_example(cluster "30 jobs done, although one of three peers was lost")
