peerq_lower_optimization(options -O1)
peerq_folder(peerq_testkit ${options})
peerq_use_header(peerq_testkit LMDB)
