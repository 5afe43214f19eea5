peerq_folder(peerq_testkit)
peerq_use_header(peerq_testkit LMDB)
