# A user's project that fetches peerq from PEERQ_URL or, without that, finds an installed one.
cmake_minimum_required(VERSION 4.4)
project(peerq_user LANGUAGES CXX)

# Its own headers and find modules for LMDB and libraft, which peerq must not read.
foreach(file lmdb.h raft.h)
  file(CONFIGURE OUTPUT "own/${file}" CONTENT "#error peerq included the ${file} of the user's project\n")
endforeach()
foreach(file FindLMDB.cmake FindRaft.cmake)
  file(CONFIGURE OUTPUT "own/${file}" CONTENT "message(FATAL_ERROR \"peerq read the user's ${file}\")\n")
endforeach()
include_directories("${PROJECT_BINARY_DIR}/own")
list(APPEND CMAKE_MODULE_PATH "${PROJECT_BINARY_DIR}/own")

if(PEERQ_URL)
  include(FetchContent)
  FetchContent_Declare(peerq GIT_REPOSITORY "${PEERQ_URL}" GIT_TAG main)
  FetchContent_MakeAvailable(peerq)
else()
  find_package(peerq 0.2 REQUIRED)
endif()
find_package(fmt REQUIRED CONFIG)

# without_libraries.sh supplies the sources.
foreach(program hello cluster)
  add_executable(${program} ${program}.cpp own_symbols.cpp)
  target_link_libraries(${program} PRIVATE peerq::peerq fmt::fmt)
  set_target_properties(${program} PROPERTIES ENABLE_EXPORTS ON)
endforeach()
