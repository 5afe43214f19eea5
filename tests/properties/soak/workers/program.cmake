# The peers are processes of the tool, which are set up as in the soak `upgrade`.
target_sources(${program} PRIVATE "${CMAKE_CURRENT_LIST_DIR}/../upgrade/stage.cpp")
if(PEERQ_BUILD_TOOLS)
  add_dependencies(${program} peerq_peerq)
endif()
