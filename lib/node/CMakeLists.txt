peerq_folder(peerq_core)
