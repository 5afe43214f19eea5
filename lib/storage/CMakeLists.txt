peerq_folder(peerq_core ALONE catalog_machine.cpp delta_level.cpp memory_queue_machine.cpp queue_machine.cpp
  shard_delta.cpp)
target_link_libraries(peerq_core PRIVATE LMDB::LMDB)
