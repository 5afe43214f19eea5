# What the release promises: its data directories open whole, and programs written against it still compile.
# golden/ holds what the release wrote; make_golden.sh writes it again.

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

peerq_compatibility_test("a node's directory of the release opens whole" node $<TARGET_FILE:compatibility>)
peerq_compatibility_test("a cluster's directories of the release open whole"
  cluster $<TARGET_FILE:compatibility>)
peerq_compatibility_test("the examples of the release compile unchanged" examples "${CMAKE_CXX_COMPILER}"
  "-I$<JOIN:$<REMOVE_DUPLICATES:$<TARGET_PROPERTY:compatibility,INCLUDE_DIRECTORIES>>,$<SEMICOLON>-I>")
