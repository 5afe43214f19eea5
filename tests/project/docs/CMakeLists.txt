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

# Builds a program from the blocks of a page that are marked as <name>.cpp. The page's shell examples run it.
# Further arguments are libraries.
function(peerq_docs_program name page)
  set(programs "${CMAKE_CURRENT_BINARY_DIR}/programs")
  set(text "${PROJECT_SOURCE_DIR}/docs/manual/${page}")
  set(extract "${PROJECT_SOURCE_DIR}/tests/release/packaging/readme/extract.awk")
  set(target peerq_docs_${name})
  file(MAKE_DIRECTORY "${programs}")
  add_custom_command(OUTPUT "${programs}/${name}.cpp"
    COMMAND awk -v "directory=${programs}" -f "${extract}" "${text}"
    DEPENDS "${text}" "${extract}" VERBATIM)
  add_executable(${target} "${programs}/${name}.cpp")
  peerq_target(${target} AS_USER)
  target_link_libraries(${target} PRIVATE ${ARGN} peerq::peerq)
  set_target_properties(${target} PROPERTIES
    OUTPUT_NAME ${name} RUNTIME_OUTPUT_DIRECTORY "${programs}" EXPORT_COMPILE_COMMANDS OFF)
endfunction()

peerq_docs_program(worker start/tutorial.md)
peerq_docs_program(order guide/opening.md)
peerq_docs_program(words guide/threads.md)
if(PEERQ_WITH_HTTP)
  peerq_docs_program(instance guide/service.md peerq::http)
endif()
peerq_docs_program(billing_test guide/testing.md peerq::testkit)
peerq_docs_program(local_transport ../contributing/transport_example.md peerq::testkit)

if(PEERQ_BUILD_EXAMPLES)
  add_test(NAME "example: service" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/service_example.py"
    $<TARGET_FILE:peerq_peerq> $<TARGET_FILE:example_service>)
  set_tests_properties("example: service" PROPERTIES LABELS example TIMEOUT 300)
endif()
