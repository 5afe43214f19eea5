# A user's project with C++ alone and nothing of peerq's own build.
cmake_minimum_required(VERSION 3.25)
project(peerq_user LANGUAGES CXX)

# A request for an earlier version is accepted, and one for a later version is not.
find_package(peerq 0.99 QUIET)
if(peerq_FOUND)
  message(FATAL_ERROR "peerq ${peerq_VERSION} was accepted as version 0.99")
endif()
find_package(peerq 0.1 REQUIRED)
find_package(peerq 0.2 REQUIRED COMPONENTS core testkit tcp)
foreach(program core_program=core asio_program=peerq testkit_program=testkit tcp_program=tcp)
  string(REPLACE "=" ";" program "${program}")
  list(GET program 0 name)
  list(GET program 1 target)
  add_executable(${name} ${name}.cpp)
  target_link_libraries(${name} PRIVATE peerq::${target})
endforeach()

if(WITH_HTTP)
  find_package(peerq 0.1 REQUIRED COMPONENTS http)
  add_executable(http_program http_program.cpp)
  target_link_libraries(http_program PRIVATE peerq::http)
endif()
