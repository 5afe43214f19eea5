# A user's project that finds its own fmt and spdlog before peerq.
cmake_minimum_required(VERSION 4.4)
project(peerq_user LANGUAGES CXX)

find_package(fmt REQUIRED CONFIG)
find_package(spdlog REQUIRED CONFIG)
find_package(peerq REQUIRED)
add_executable(program program.cpp)
target_link_libraries(program PRIVATE peerq::peerq fmt::fmt spdlog::spdlog)
