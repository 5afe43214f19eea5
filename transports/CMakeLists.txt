# One library for each folder with sources: peerq::inproc, peerq::shm, peerq::tcp. Only the folder itself
# uses its third-party libraries.

set(PEERQ_TRANSPORTS "")
foreach(module inproc shm tcp)
  if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/${module}/CMakeLists.txt")
    peerq_library(peerq_${module} peerq_${module})
    add_library(peerq::${module} ALIAS peerq_${module})
    set_target_properties(peerq_${module} PROPERTIES EXPORT_NAME ${module})
    target_link_libraries(peerq_${module} PUBLIC peerq_core)
    add_subdirectory(${module})
    list(APPEND PEERQ_TRANSPORTS peerq_${module})
  endif()
endforeach()
set(PEERQ_TRANSPORTS "${PEERQ_TRANSPORTS}" PARENT_SCOPE)
