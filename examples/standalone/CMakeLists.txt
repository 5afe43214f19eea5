# A separate project that uses an installed peerq: cmake -B build && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(standalone LANGUAGES CXX)

find_package(peerq 0.7 REQUIRED)
add_executable(standalone standalone.cpp)
target_link_libraries(standalone PRIVATE peerq::peerq)
