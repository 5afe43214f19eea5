# One program soak_<name> per source or folder, started by ./run soak; programs.txt has the contract.
#
# A source <name>.cpp defines peerq::soak_<name>::run. These sources are compiled together, because most of
# their time would go to the same headers.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_library(peerq_soak_sources STATIC EXCLUDE_FROM_ALL)
peerq_add_program_units(peerq_soak_sources sources)
peerq_target(peerq_soak_sources)
target_link_libraries(peerq_soak_sources PUBLIC peerq_test_support)
if(TARGET peerq_c AND NOT PEERQ_PLANTS) # for hosts.cpp
  target_link_libraries(peerq_soak_sources PRIVATE peerq::c)
  target_compile_definitions(peerq_soak_sources PRIVATE PEERQ_TEST_C_LOOPS)
endif()
set(names "")
foreach(source IN LISTS sources)
  cmake_path(GET source STEM name)
  list(APPEND names ${name})
  configure_file(main.cpp.in ${name}_main.cpp @ONLY)
  add_executable(soak_${name} EXCLUDE_FROM_ALL "${CMAKE_CURRENT_BINARY_DIR}/${name}_main.cpp")
  peerq_target(soak_${name})
  target_link_libraries(soak_${name} PRIVATE peerq_soak_sources)
endforeach()
peerq_programs(soak_ EXCLUDE_FROM_ALL LINK peerq_test_support WITHOUT ${names})

# peerq_soak_script(<name> <arguments> <target>...): soak_<name> runs <name>.py, which drives the tool.
function(peerq_soak_script name arguments)
  file(GENERATE OUTPUT "$<TARGET_FILE_DIR:peerq_peerq>/soak_${name}"
    CONTENT "#!/bin/sh
exec python3 -B '${CMAKE_CURRENT_SOURCE_DIR}/${name}.py' --tool '$<TARGET_FILE:peerq_peerq>' \
${arguments} \"$@\"
"
    FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  add_custom_target(soak_${name})
  add_dependencies(soak_${name} peerq_peerq ${ARGN})
endfunction()

if(PEERQ_BUILD_TOOLS AND TARGET peerq_c)
  peerq_soak_script(links "" peerq_c)
endif()
if(PEERQ_BUILD_TOOLS AND PEERQ_BUILD_EXAMPLES)
  peerq_soak_script(deploys "--service '$<TARGET_FILE:example_service>'" example_service)
endif()
get_property(programs DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
add_custom_target(peerq_soak)
if(programs)
  add_dependencies(peerq_soak ${programs})
endif()
