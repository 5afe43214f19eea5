# Tests of the HTTP module with clients that others wrote. Each script test_NAME.py is the test
# "clients: NAME" (see harness.py). They use Debian's Python, which has Debian's client packages.
file(GLOB scripts CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/test_*.py")
foreach(script IN LISTS scripts)
  get_filename_component(stem "${script}" NAME_WE)
  string(REGEX REPLACE "^test_" "clients: " name "${stem}")
  add_test(NAME "${name}" COMMAND /usr/bin/python3 -B "${script}" $<TARGET_FILE:peerq_peerq>)
  set_tests_properties("${name}" PROPERTIES LABELS clients TIMEOUT 600 PROCESSORS 2
    ENVIRONMENT "PEERQ_TEST_BUILD_DIR=${CMAKE_CURRENT_BINARY_DIR}")
endforeach()

# The programs of test_readme.py are taken from the guide's text.
set(readme "${CMAKE_CURRENT_BINARY_DIR}/readme")
set(extract "${PROJECT_SOURCE_DIR}/tests/packaging/readme/extract.awk")
add_custom_command(OUTPUT "${readme}/consumer.cpp" "${readme}/producer.py"
  COMMAND awk -v "directory=${readme}" -f "${extract}" "${PROJECT_SOURCE_DIR}/docs/guide/clients.md"
  DEPENDS "${PROJECT_SOURCE_DIR}/docs/guide/clients.md" "${extract}" VERBATIM)
add_executable(peerq_readme_consumer "${readme}/consumer.cpp")
peerq_target(peerq_readme_consumer)
target_link_libraries(peerq_readme_consumer PRIVATE peerq::peerq peerq::http)
set_target_properties(peerq_readme_consumer PROPERTIES
  OUTPUT_NAME consumer RUNTIME_OUTPUT_DIRECTORY "${readme}" EXPORT_COMPILE_COMMANDS OFF)
