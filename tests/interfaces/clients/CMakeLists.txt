# Tests of the HTTP module with clients that others wrote. Each script test_NAME.py is the test
# "clients: NAME" (see harness.py). They use Debian's Python, which has Debian's client packages.
file(GLOB scripts CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/test_*.py")
foreach(script IN LISTS scripts)
  get_filename_component(stem "${script}" NAME_WE)
  string(REGEX REPLACE "^test_" "clients: " name "${stem}")
  add_test(NAME "${name}" COMMAND /usr/bin/python3 -B "${script}" $<TARGET_FILE:peerq_peerq>)
  set_tests_properties("${name}" PROPERTIES LABELS clients TIMEOUT 600 PROCESSORS 2 COST ${starts_early}
    ENVIRONMENT "PEERQ_TEST_BUILD_DIR=${CMAKE_CURRENT_BINARY_DIR}")
endforeach()

# Tests with conda-forge's newest clients. They need micromamba, so they have the label matrix.
function(peerq_conda_environment name)
  add_test(NAME "conda-forge: install ${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/conda_forge.sh"
    "${CMAKE_CURRENT_BINARY_DIR}/conda/${name}" ${ARGN})
  set_tests_properties("conda-forge: install ${name}" PROPERTIES LABELS matrix TIMEOUT 1800 PROCESSORS 2
    FIXTURES_SETUP conda_${name} RESOURCE_LOCK conda_packages)
endfunction()

# Runs a script with the environment's own Python, which ignores the user's Python packages.
function(peerq_conda_test name environment script)
  set(prefix "${CMAKE_CURRENT_BINARY_DIR}/conda/${environment}")
  add_test(NAME "conda-forge: ${name}" COMMAND "${prefix}/bin/python" -B -E -s
    "${CMAKE_CURRENT_SOURCE_DIR}/${script}" $<TARGET_FILE:peerq_peerq> ${ARGN})
  set_tests_properties("conda-forge: ${name}" PROPERTIES LABELS matrix TIMEOUT 1800 PROCESSORS 2
    FIXTURES_REQUIRED conda_${environment} ENVIRONMENT "PEERQ_TEST_BUILD_DIR=${CMAKE_CURRENT_BINARY_DIR}"
    ENVIRONMENT_MODIFICATION "PATH=path_list_prepend:${prefix}/bin")
endfunction()

peerq_conda_environment(celery celery kombu boto3 pycurl eventlet gevent redis-py redis-server sqlalchemy)
foreach(script IN LISTS scripts)
  if(script MATCHES "/(test_(authentication|celery|failover|readme|sqs_[a-z_]+)\\.py)$")
    peerq_conda_test(${CMAKE_MATCH_2} celery ${CMAKE_MATCH_1})
  endif()
endforeach()

# Runs a test of the Python package, which takes its programs from the variables of ../python/support.py.
# Further arguments are labels.
function(peerq_conda_python_test name environment part)
  add_test(NAME "conda-forge: ${name}" COMMAND "${CMAKE_CURRENT_BINARY_DIR}/conda/${environment}/bin/python"
    -B -E -s "${PROJECT_SOURCE_DIR}/tests/interfaces/python/test_${part}.py")
  set(variables "PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>" "PEERQ_TEST_TOOL=$<TARGET_FILE:peerq_peerq>"
    PYTHONNOUSERSITE=1)
  set(labels matrix ${ARGN})
  set_tests_properties("conda-forge: ${name}" PROPERTIES LABELS "${labels}" TIMEOUT 1800 PROCESSORS 2
    FIXTURES_REQUIRED conda_${environment} ENVIRONMENT "${variables}")
endfunction()

if(TARGET peerq_c)
  foreach(part celery celery_attempts celery_control celery_manual fanout kombu)
    peerq_conda_python_test("peerq.celery with ${part}" celery ${part})
  endforeach()
  # Debian's Django is too old to have tasks.
  peerq_conda_environment(django django psycopg)
  peerq_conda_python_test("the backend for Django's tasks" django django postgresql)
endif()

# The newest packages of npm, instead of the locked ones, on the newest Node.js.
peerq_conda_environment(javascript nodejs boto3)
peerq_conda_test(javascript javascript test_javascript.py)
set_property(TEST "conda-forge: javascript" APPEND PROPERTY ENVIRONMENT PEERQ_TEST_NEWEST=1)

peerq_conda_environment(aws_cli awscli boto3)
peerq_conda_test(aws_cli aws_cli test_aws_cli.py)

# The provider mostly waits, so each class is a test of its own and they run together.
peerq_conda_environment(opentofu opentofu terraform-provider-aws boto3)
peerq_conda_test("opentofu with --insecure" opentofu opentofu.py Insecure)
peerq_conda_test("opentofu with an access key" opentofu opentofu.py WithAccessKey)
peerq_conda_test("opentofu without --sqs-accept-unenforced" opentofu opentofu.py Refused)

# The programs of test_readme.py are taken from the guide's text.
set(readme "${CMAKE_CURRENT_BINARY_DIR}/readme")
set(extract "${PROJECT_SOURCE_DIR}/tests/release/packaging/readme/extract.awk")
add_custom_command(OUTPUT "${readme}/consumer.cpp" "${readme}/producer.py"
  COMMAND awk -v "directory=${readme}" -f "${extract}" "${PROJECT_SOURCE_DIR}/docs/manual/guide/clients.md"
  DEPENDS "${PROJECT_SOURCE_DIR}/docs/manual/guide/clients.md" "${extract}" VERBATIM)
add_executable(peerq_readme_consumer "${readme}/consumer.cpp")
peerq_target(peerq_readme_consumer)
target_link_libraries(peerq_readme_consumer PRIVATE peerq::peerq peerq::http)
set_target_properties(peerq_readme_consumer PROPERTIES
  OUTPUT_NAME consumer RUNTIME_OUTPUT_DIRECTORY "${readme}" EXPORT_COMPILE_COMMANDS OFF)
