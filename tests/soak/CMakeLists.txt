# One program soak_<name> per source, started by ./run soak; programs.txt has the contract.
peerq_programs(soak_ EXCLUDE_FROM_ALL LINK peerq_test_support rapidcheck)
get_property(programs DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
add_custom_target(peerq_soak)
if(programs)
  add_dependencies(peerq_soak ${programs})
endif()
