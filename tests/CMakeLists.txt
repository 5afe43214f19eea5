# Each suite is one executable out of a folder; each Catch2 test case is one ctest entry "<suite>: <its
# name>". A folder without sources is left out. A skipped test case fails.

find_package(Catch2 3 REQUIRED CONFIG)
find_package(rapidcheck REQUIRED CONFIG)
find_package(OpenSSL 3 REQUIRED)
include(Catch)
include(PeerqTests)

# The release tree goes every way to a node and between nodes. A sanitizer goes one of each, besides the node
# itself: what only one way has is under it in the tests of the transports.
set(ways node inproc shm tcp tls)
if(PEERQ_SANITIZE MATCHES "address")
  set(ways node tcp)
elseif(PEERQ_SANITIZE MATCHES "thread")
  set(ways node inproc) # client and server share memory that the sanitizer knows
endif()

peerq_test_support()
peerq_test_suite(unit RECURSE THREADS "calendar/times|remote/|runtime/|transports/")
peerq_test_suite(conformance RECURSE COMPUTES release THREADS "transport_")
peerq_test_suite(regression RECURSE)
peerq_test_suite(model RECURSE COMPUTES always)
peerq_test_suite(integration RECURSE TIMEOUT 300 WAYS ${ways})

add_subdirectory(preload)
add_subdirectory(soak)
add_subdirectory(headers)
if(PEERQ_SANITIZE MATCHES "fuzzer")
  add_subdirectory(fuzz)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT PEERQ_SANITIZE
    AND NOT PEERQ_PLANTS)
  add_subdirectory(compatibility)
  add_subdirectory(house)
  add_subdirectory(packaging)
  if(PEERQ_BUILD_TOOLS)
    add_subdirectory(tool)
  endif()
endif()
