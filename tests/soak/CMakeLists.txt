# One program soak_<name> per source, started by ./run soak; programs.txt has the contract.
peerq_programs(soak_ EXCLUDE_FROM_ALL LINK peerq_test_support rapidcheck)
if(PEERQ_BUILD_TOOLS AND TARGET peerq_c)
  # This one is a script that drives the tool.
  file(GENERATE OUTPUT "$<TARGET_FILE_DIR:peerq_peerq>/soak_links"
    CONTENT "#!/bin/sh
exec python3 -B '${CMAKE_CURRENT_SOURCE_DIR}/links.py' --tool '$<TARGET_FILE:peerq_peerq>' \"$@\"
"
    FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  add_custom_target(soak_links)
  add_dependencies(soak_links peerq_peerq peerq_c)
endif()
get_property(programs DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
add_custom_target(peerq_soak)
if(programs)
  add_dependencies(peerq_soak ${programs})
endif()
