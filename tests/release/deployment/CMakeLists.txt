# Plays the examples of docs/manual/cluster in network namespaces.
# "tool: auto_join" is the short version.
foreach(example kubernetes scale_to_zero systemd credentials)
  add_test(NAME "deployment: ${example}"
    COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/examples.py" $<TARGET_FILE:peerq_peerq> ${example})
  set_tests_properties("deployment: ${example}" PROPERTIES LABELS matrix TIMEOUT 600 PROCESSORS 4)
endforeach()

# Certificates that last 30 s, for five minutes. The tests of the credentials file have the short version.
add_test(NAME "deployment: short certificates"
  COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/short_certificates.py" $<TARGET_FILE:peerq_peerq> 30 300)
set_tests_properties("deployment: short certificates" PROPERTIES LABELS matrix TIMEOUT 600 PROCESSORS 2)

add_test(NAME "deployment: R47 a rolling update of founders with empty disks loses nothing"
  COMMAND python3 -B "${CMAKE_CURRENT_SOURCE_DIR}/empty_disks.py" $<TARGET_FILE:peerq_peerq> 3)
set_tests_properties("deployment: R47 a rolling update of founders with empty disks loses nothing"
  PROPERTIES TIMEOUT 300 PROCESSORS 2)
