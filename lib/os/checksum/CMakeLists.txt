target_sources(peerq_core PRIVATE checksum.cpp avx2.cpp avx512.cpp)
target_link_libraries(peerq_core PRIVATE $<BUILD_INTERFACE:XxHash::headers>)

# xxHash recommends -O3, which unrolls its loops.
set_property(SOURCE checksum.cpp avx2.cpp avx512.cpp TARGET_DIRECTORY peerq_core
  PROPERTY COMPILE_OPTIONS $<$<NOT:$<CONFIG:Debug,MinSizeRel>>:-O3>)

if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|AMD64)$" AND CMAKE_SIZEOF_VOID_P EQUAL 8)
  set_property(SOURCE checksum.cpp avx2.cpp avx512.cpp TARGET_DIRECTORY peerq_core
    PROPERTY COMPILE_DEFINITIONS PEERQ_X86_VARIANTS)
  set_property(SOURCE avx2.cpp TARGET_DIRECTORY peerq_core APPEND PROPERTY COMPILE_OPTIONS -mavx2)
  set_property(SOURCE avx512.cpp TARGET_DIRECTORY peerq_core APPEND PROPERTY COMPILE_OPTIONS -mavx512f)
endif()
