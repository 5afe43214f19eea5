# Plays the examples of docs/manual/cluster in network namespaces.
# "tool: auto_join" is the short version.
foreach(example kubernetes scale_to_zero systemd credentials)
  add_test(NAME "deployment: ${example}"
    COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/examples.py" $<TARGET_FILE:peerq_peerq> ${example})
  set_tests_properties("deployment: ${example}" PROPERTIES LABELS matrix TIMEOUT 600 PROCESSORS 4)
endforeach()
add_test(NAME "deployment: instance" COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/examples.py"
  $<TARGET_FILE:peerq_peerq> instance $<TARGET_FILE:peerq_docs_instance>)
set_tests_properties("deployment: instance" PROPERTIES LABELS matrix TIMEOUT 600 PROCESSORS 4)

# The first Python on the path need not be the one whose packages include PyYAML.
function(peerq_has_yaml result python)
  execute_process(COMMAND "${python}" -c "import yaml" RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
  if(NOT status EQUAL 0)
    set(${result} FALSE PARENT_SCOPE)
  endif()
endfunction()
find_program(yaml_python python3 VALIDATOR peerq_has_yaml NO_CACHE)
if(NOT yaml_python)
  set(yaml_python /usr/bin/python3) # ./run installs Debian's package later, when a test needs it
endif()
set(name "deployment: every manifest guards its quorum and its data")
add_test(NAME "${name}" COMMAND "${yaml_python}" -B "${CMAKE_CURRENT_SOURCE_DIR}/manifests.py")
set_tests_properties("${name}" PROPERTIES LABELS docs TIMEOUT 60)

set(name "deployment: run_and_leave.hpp compiles alone")
add_test(NAME "${name}" COMMAND "${CMAKE_CXX_COMPILER}" -std=c++20 -fsyntax-only -x c++ /dev/null
  "-I${PROJECT_SOURCE_DIR}/include" -include "${PROJECT_SOURCE_DIR}/examples/service/run_and_leave.hpp")
set_tests_properties("${name}" PROPERTIES LABELS matrix TIMEOUT 300)

set(prefix "${CMAKE_CURRENT_BINARY_DIR}/conda/kubernetes")
add_test(NAME "conda-forge: install kubernetes"
  COMMAND "${PROJECT_SOURCE_DIR}/tests/interfaces/clients/conda_forge.sh" "${prefix}"
    kubernetes-server kubernetes-client etcd python pyyaml)
set_tests_properties("conda-forge: install kubernetes" PROPERTIES LABELS matrix TIMEOUT 1800 PROCESSORS 2
  FIXTURES_SETUP conda_kubernetes RESOURCE_LOCK conda_packages)
set(name "conda-forge: Kubernetes' API server accepts every manifest")
add_test(NAME "${name}"
  COMMAND "${prefix}/bin/python" -B -E -s "${CMAKE_CURRENT_SOURCE_DIR}/api_server.py" "${prefix}/bin")
set_tests_properties("${name}" PROPERTIES LABELS matrix TIMEOUT 300 PROCESSORS 4
  FIXTURES_REQUIRED conda_kubernetes)

# Certificates that last 30 s, for five minutes. The tests of the credentials file have the short version.
add_test(NAME "deployment: short certificates"
  COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/short_certificates.py" $<TARGET_FILE:peerq_peerq> 30 300)
set_tests_properties("deployment: short certificates" PROPERTIES LABELS matrix TIMEOUT 600 PROCESSORS 2)

add_test(NAME "deployment: R47 a rolling update of founders with empty disks loses nothing"
  COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/empty_disks.py" $<TARGET_FILE:peerq_peerq> 3)
set_tests_properties("deployment: R47 a rolling update of founders with empty disks loses nothing"
  PROPERTIES TIMEOUT 300 PROCESSORS 2)
