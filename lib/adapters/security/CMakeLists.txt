peerq_folder(peerq_core)
target_link_libraries(peerq_core PRIVATE Sodium::Sodium)
