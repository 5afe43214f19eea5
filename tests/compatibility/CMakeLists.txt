# What the releases promise: their stored data opens whole, and programs written against them still compile.
# golden/ holds what the first release (fba3c0e) wrote, and golden/second/ what the second (c47ddd2) wrote.

file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/program/*.cpp")
add_executable(compatibility ${sources})
peerq_target(compatibility)
peerq_unity(compatibility ${sources})
target_compile_options(compatibility PRIVATE -O0) # its time goes to the library
target_link_libraries(compatibility PRIVATE peerq::peerq fmt::fmt ${CMAKE_DL_LIBS})

function(peerq_compatibility_test name)
  add_test(NAME "compatibility: ${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/compatibility.sh" ${ARGN}
    COMMAND_EXPAND_LISTS)
  set_tests_properties("compatibility: ${name}" PROPERTIES LABELS packaging TIMEOUT 600 PROCESSORS 2)
endfunction()

set(program $<TARGET_FILE:compatibility>)
foreach(release first second)
  peerq_compatibility_test("a node's directory of the ${release} release opens whole"
    ${release} node ${program})
  peerq_compatibility_test("a cluster's directories of the ${release} release open whole"
    ${release} cluster ${program})
  peerq_compatibility_test("the examples of the ${release} release compile unchanged"
    ${release} examples "${CMAKE_CXX_COMPILER}"
    "-I$<JOIN:$<REMOVE_DUPLICATES:$<TARGET_PROPERTY:compatibility,INCLUDE_DIRECTORIES>>,$<SEMICOLON>-I>")
endforeach()
peerq_compatibility_test("a backup of the second release is restored whole" second backup ${program})

if(PEERQ_BUILD_TOOLS)
  add_library(compatibility_clock MODULE clock_preload.cpp program/wall_clock.cpp)
  peerq_target(compatibility_clock)
  target_link_libraries(compatibility_clock PRIVATE ${CMAKE_DL_LIBS})
  add_dependencies(compatibility compatibility_clock peerq_peerq)
  peerq_compatibility_test("an export of the second release is imported whole"
    second export ${program} $<TARGET_FILE:peerq_peerq> $<TARGET_FILE:compatibility_clock>)
endif()
