# Checks the links and commands of all Markdown files; see check_docs.py. Nothing is compiled.
function(peerq_docs_test name step)
  add_test(NAME "docs: ${name}" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/check_docs.py"
    $<TARGET_FILE:peerq_peerq> "${PROJECT_BINARY_DIR}" ${step})
  set_tests_properties("docs: ${name}" PROPERTIES LABELS docs TIMEOUT 300)
endfunction()

peerq_docs_test("links, commands and options exist" check)
peerq_docs_test("the shell examples run" run)
peerq_docs_test("mistakes in a page are reported" mistakes)
