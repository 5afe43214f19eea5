peerq_folder(peerq_core ALONE memory_queue_machine.cpp queue_machine.cpp)
target_link_libraries(peerq_core PRIVATE LMDB::LMDB)
