# The command line tool: `peerq`, installed with its manual page and completion, which the program makes.
set_target_properties(${program} PROPERTIES OUTPUT_NAME peerq)
target_include_directories(${program} PRIVATE "${PROJECT_SOURCE_DIR}")
target_link_libraries(${program} PRIVATE nlohmann_json::nlohmann_json)
if(PEERQ_WITH_HTTP)
  target_link_libraries(${program} PRIVATE peerq::http)
else()
  target_compile_definitions(${program} PRIVATE PEERQ_WITHOUT_HTTP)
endif()

if(PEERQ_INSTALL AND NOT PEERQ_PLANTS)
  install(TARGETS ${program} RUNTIME DESTINATION "${CMAKE_INSTALL_BINDIR}" COMPONENT tool)
endif()

if(CMAKE_CROSSCOMPILING AND NOT CMAKE_CROSSCOMPILING_EMULATOR)
  message(STATUS "The tool's manual page and completion are left out: the tool writes them, "
    "which in a cross build needs CMAKE_CROSSCOMPILING_EMULATOR")
  return()
endif()
set(pages "${CMAKE_CURRENT_BINARY_DIR}/pages")
file(MAKE_DIRECTORY "${pages}")
add_custom_command(OUTPUT "${pages}/peerq.1" "${pages}/peerq"
  COMMAND ${program} man > "${pages}/peerq.1"
  COMMAND ${program} completion > "${pages}/peerq"
  DEPENDS ${program} VERBATIM)
add_custom_target(peerq_pages ALL DEPENDS "${pages}/peerq.1" "${pages}/peerq")
if(PEERQ_INSTALL AND NOT PEERQ_PLANTS)
  install(FILES "${pages}/peerq.1" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1" COMPONENT tool)
  install(FILES "${pages}/peerq" DESTINATION "${CMAKE_INSTALL_DATADIR}/bash-completion/completions"
    COMPONENT tool)
endif()
