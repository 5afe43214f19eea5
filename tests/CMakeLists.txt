# Each suite is one executable out of a folder; each Catch2 test case is one ctest entry "<suite>: <its
# name>". A folder without sources is left out. A skipped test case fails.

find_package(Catch2 3 REQUIRED CONFIG)
find_package(rapidcheck REQUIRED CONFIG)
find_package(OpenSSL 3 REQUIRED)
include(Catch)
include(PeerqTests)

# Each sanitizer has the node and one transport. The transports' own tests cover all of them under both.
set(ways node spread inproc shm tcp tls)
set(usual_ways node spread tcp)
if(PEERQ_SANITIZE MATCHES "address")
  set(ways node tcp)
  set(usual_ways tcp) # the server has a node too
elseif(PEERQ_SANITIZE MATCHES "thread")
  set(ways node inproc) # client and server share memory that the sanitizer can follow
  set(usual_ways node cluster:inproc)
endif()

peerq_test_support()
peerq_test_suite(unit RECURSE THREADS "adapters/calendar/times|node/remote/|adapters/runtime/|transports/")
peerq_test_suite(conformance RECURSE COMPUTES release THREADS "transport_")
if(NOT PEERQ_SANITIZE MATCHES "thread") # these have one thread
  if(NOT PEERQ_SANITIZE_EXCEPT) # the preset asan_full has them, in ./run soak --only matrix
    peerq_test_suite(sim RECURSE PROGRAM peerq_sim_tests)
  endif()
  peerq_test_suite(model RECURSE COMPUTES always)
endif()
peerq_test_suite(integration RECURSE TIMEOUT 300 WAYS ${ways} USUAL_WAYS ${usual_ways})
if(NOT PEERQ_SANITIZE MATCHES "thread") # it replaces operator new
  peerq_test_suite(allocations TIMEOUT 300)
endif()
if(PEERQ_WITH_HTTP)
  peerq_test_suite(http RECURSE TIMEOUT 300 PROGRAM peerq_http_tests LIBRARIES peerq_http)
endif()

if(PEERQ_WITH_C AND NOT PEERQ_PLANTS)
  add_subdirectory(c)
endif()
add_subdirectory(preload)
add_subdirectory(soak)
add_subdirectory(headers)
if(PEERQ_SANITIZE MATCHES "fuzzer")
  add_subdirectory(fuzz)
endif()
if(NOT PEERQ_SANITIZE AND NOT PEERQ_PLANTS)
  add_subdirectory(compatibility)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT PEERQ_SANITIZE
    AND NOT PEERQ_PLANTS)
  add_subdirectory(house)
  add_subdirectory(interface)
  add_subdirectory(packaging)
  add_subdirectory(platforms)
  if(PEERQ_BUILD_TOOLS)
    add_subdirectory(tool)
    add_subdirectory(docs)
    if(PEERQ_WITH_C)
      add_subdirectory(python)
      add_subdirectory(ways)
    endif()
    if(PEERQ_WITH_HTTP)
      add_subdirectory(clients)
      add_subdirectory(deployment)
    endif()
  endif()
endif()
