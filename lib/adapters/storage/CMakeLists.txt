peerq_folder(peerq_core ALONE machines/memory_queue_machine.cpp machines/queue_machine.cpp)
peerq_use_library(peerq_core LMDB)

# The whole engine is in this unit, so g++ runs out of its inlining budget before it reaches even the key
# comparisons.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set_property(SOURCE machines/queue_machine.cpp TARGET_DIRECTORY peerq_core
    APPEND PROPERTY COMPILE_OPTIONS --param=inline-unit-growth=150)
endif()
