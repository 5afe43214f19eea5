# The servers are processes of the tool.
if(PEERQ_BUILD_TOOLS)
  add_dependencies(${program} peerq_peerq)
endif()
add_dependencies(${program} preload_slow)
