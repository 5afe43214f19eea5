# The in-process transport. It needs no third-party library.
peerq_folder(peerq_inproc)
