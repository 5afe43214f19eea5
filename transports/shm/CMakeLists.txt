# The core library contains this transport, because processes share a data directory through it.
# peerq::shm is empty, and exists so that programs can link every transport alike.
peerq_folder(peerq_core)
