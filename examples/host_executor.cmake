# g++ 12 wrongly warns about Boost's operator delete for coroutine frames when it inlines it.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  target_compile_options(${program} PRIVATE -Wno-mismatched-new-delete)
endif()
