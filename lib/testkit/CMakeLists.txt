peerq_folder(peerq_testkit)
peerq_lower_optimization(options -O1)
target_compile_options(peerq_testkit PRIVATE ${options})
peerq_use_header(peerq_testkit LMDB)
