# The programs in README.md and docs/; see page.sh. tests/project/docs checks links and shell commands.
function(peerq_page_test name step)
  add_test(NAME "packaging: ${name}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/page.sh" "${PROJECT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}" ${step})
  set_tests_properties("packaging: ${name}" PROPERTIES
    LABELS packaging TIMEOUT 600 PROCESSORS 2
    ENVIRONMENT "CXX=${CMAKE_CXX_COMPILER};CCACHE_NOHASHDIR=1" ${ARGN})
endfunction()

peerq_page_test("the examples of the guide run twice" guide FIXTURES_REQUIRED installed_static)
peerq_page_test("a program of a hundred lines needs the installed library and nothing else of ours" standalone
  FIXTURES_REQUIRED installed_static)
peerq_page_test("the first program of the README is the example hello" same_hello)
peerq_page_test("the README's compiler command works" installed FIXTURES_REQUIRED installed_static)
peerq_page_test("the reference has every error code and every event" tables)
