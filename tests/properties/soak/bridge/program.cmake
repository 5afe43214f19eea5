# The servers and the bridge are processes of the tool.
if(PEERQ_BUILD_TOOLS)
  add_dependencies(${program} peerq_peerq)
endif()
