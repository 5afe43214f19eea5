# An application with its own Boost (the headers in HOST_BOOST) and its own LMDB, and an installed peerq.
cmake_minimum_required(VERSION 4.4)
project(other_boost LANGUAGES CXX)

add_library(Boost::headers INTERFACE IMPORTED)
target_include_directories(Boost::headers INTERFACE "${HOST_BOOST}")
set(CMAKE_DISABLE_FIND_PACKAGE_Boost ON) # peerq must not ask for the Boost that it was built with
find_package(peerq REQUIRED COMPONENTS peerq http)
find_package(nlohmann_json REQUIRED CONFIG)
find_library(HOST_LMDB liblmdb.a REQUIRED)

add_executable(host host.cpp)
target_link_libraries(host PRIVATE peerq::peerq peerq::http nlohmann_json::nlohmann_json "${HOST_LMDB}")

find_package(Catch2 3 REQUIRED CONFIG)
add_executable(asio_tokens ../../../integration/api/asio_tokens.cpp)
target_include_directories(asio_tokens PRIVATE ../../..)
target_link_libraries(asio_tokens PRIVATE peerq::peerq Catch2::Catch2WithMain)
