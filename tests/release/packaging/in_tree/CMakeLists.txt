# A user's project that has peerq as a subdirectory.
cmake_minimum_required(VERSION 4.4)
project(peerq_user LANGUAGES CXX)

add_subdirectory("${PEERQ_SOURCE}" peerq)

include(programs.cmake)
