# A user's project that fetches peerq from PEERQ_URL and builds the README's first program, HELLO.
cmake_minimum_required(VERSION 3.25) # the policies of a project that is older than the CMake it runs on
project(peerq_user LANGUAGES CXX)

include(FetchContent)
FetchContent_Declare(peerq GIT_REPOSITORY "${PEERQ_URL}" GIT_TAG main)
FetchContent_MakeAvailable(peerq)

add_executable(hello "${HELLO}")
target_link_libraries(hello PRIVATE peerq::peerq)

# The test of the minimal configuration builds this.
add_executable(refused_program EXCLUDE_FROM_ALL refused_program.cpp)
target_link_libraries(refused_program PRIVATE peerq::peerq)

include(../in_tree/programs.cmake)
