# Checks the links and commands of all Markdown files, and the API reference; see check_docs.py.
function(peerq_docs_test name step)
  add_test(NAME "docs: ${name}" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/check_docs.py"
    $<TARGET_FILE:peerq_peerq> "${PROJECT_BINARY_DIR}" ${step})
  set_tests_properties("docs: ${name}" PROPERTIES LABELS docs TIMEOUT 300)
endfunction()

peerq_docs_test("links, commands and options exist" check)
peerq_docs_test("the API reference is complete" api)
peerq_docs_test("the shell examples run" run)
peerq_docs_test("mistakes in a page are reported" mistakes)

# The tutorial's worker is taken from its text, and the tutorial's shell examples run it.
set(programs "${CMAKE_CURRENT_BINARY_DIR}/programs")
set(tutorial "${PROJECT_SOURCE_DIR}/docs/tutorial.md")
set(extract "${PROJECT_SOURCE_DIR}/tests/packaging/readme/extract.awk")
file(MAKE_DIRECTORY "${programs}")
add_custom_command(OUTPUT "${programs}/worker.cpp"
  COMMAND awk -v "directory=${programs}" -f "${extract}" "${tutorial}"
  DEPENDS "${tutorial}" "${extract}" VERBATIM)
add_executable(peerq_tutorial_worker "${programs}/worker.cpp")
peerq_target(peerq_tutorial_worker)
target_compile_options(peerq_tutorial_worker PRIVATE -O0)
target_link_libraries(peerq_tutorial_worker PRIVATE peerq::peerq)
set_target_properties(peerq_tutorial_worker PROPERTIES
  OUTPUT_NAME worker RUNTIME_OUTPUT_DIRECTORY "${programs}" EXPORT_COMPILE_COMMANDS OFF)
