peerq_folder(peerq_core ${PEERQ_ADAPTER_OPTIONS})
target_link_libraries(peerq_core PRIVATE Sodium::Sodium)
