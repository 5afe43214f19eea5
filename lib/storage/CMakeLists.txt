peerq_folder(peerq_core ALONE machines/memory_queue_machine.cpp machines/queue_machine.cpp)
target_link_libraries(peerq_core PRIVATE LMDB::LMDB)
