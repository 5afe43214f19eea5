# Each suite is one executable out of a folder; each Catch2 test case is one ctest entry "<suite>: <its
# name>". A folder without sources is left out. A skipped test case fails.

find_package(Catch2 3 REQUIRED CONFIG)
find_package(rapidcheck REQUIRED CONFIG)
find_package(OpenSSL 3 REQUIRED)
include(Catch)
include(PeerqTests)
include(quick.cmake)
include(sample.cmake)

add_custom_target(peerq_quick) # what the tests with the label `quick` need

# The COST of tests that mostly wait. They start first, so that a run does not end with idle cores.
set(starts_early 100)

# Each sanitizer has the node and one transport. The transports' own tests cover all of them under both.
set(ways node host spread inproc shm tcp tls)
set(usual_ways tcp) # the server has a node too
set(other_ways node spread)
if(PEERQ_SANITIZE MATCHES "address")
  set(ways node tcp)
  set(other_ways "")
elseif(PEERQ_SANITIZE MATCHES "thread")
  set(ways node inproc) # client and server share memory that the sanitizer can follow
  set(usual_ways node cluster:inproc)
  set(other_ways "")
endif()

peerq_test_support()
peerq_test_suite(unit THREADS "adapters/calendar/times|remote/|adapters/runtime/|transports/")
peerq_test_suite(properties/conformance TIMEOUT 300 THREADS "transport_")
if(NOT PEERQ_SANITIZE MATCHES "thread") # these have one thread
  peerq_test_suite(sim PROGRAM peerq_sim_tests)
  peerq_test_suite(properties/model TIMEOUT 300)
  peerq_test_suite(properties/pairs TIMEOUT 900)
endif()
peerq_test_suite(integration TIMEOUT 300 WAYS ${ways} USUAL_WAYS ${usual_ways} OTHER_WAYS ${other_ways})
if(NOT PEERQ_SANITIZE MATCHES "thread") # it replaces operator new
  peerq_test_suite(properties/allocations TIMEOUT 300)
endif()
if(NOT PEERQ_SANITIZE) # it replaces clock_gettime
  peerq_test_suite(properties/wall_clock TIMEOUT 60)
  target_sources(peerq_wall_clock PRIVATE properties/soak/progress/clocks.cpp)
endif()
if(PEERQ_WITH_HTTP)
  peerq_test_suite(interfaces/http TIMEOUT 300 PROGRAM peerq_http_tests LIBRARIES peerq_http)
  if(TARGET peerq_allocations)
    target_link_libraries(peerq_allocations PRIVATE peerq_http)
    target_compile_definitions(peerq_allocations PRIVATE PEERQ_TEST_HTTP)
  endif()
endif()

if(PEERQ_WITH_C AND NOT PEERQ_PLANTS)
  add_subdirectory(interfaces/c)
endif()
add_subdirectory(harness/preload)
if(NOT PEERQ_TEST_SAMPLE)
  add_subdirectory(properties/soak)
endif()
add_subdirectory(interfaces/headers)
if(PEERQ_SANITIZE MATCHES "fuzzer")
  add_subdirectory(properties/fuzz)
endif()
if(NOT PEERQ_SANITIZE AND NOT PEERQ_PLANTS)
  add_subdirectory(release/compatibility)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT PEERQ_SANITIZE
    AND NOT PEERQ_PLANTS)
  if(CMAKE_CXX_FLAGS_RELEASE MATCHES "-O[23g]") # the trees that have recorded counts
    add_subdirectory(properties/cost)
  endif()
  add_subdirectory(project/house)
  add_subdirectory(interfaces/pins)
  add_subdirectory(release/packaging)
  add_subdirectory(release/platforms)
  if(PEERQ_WITH_TCP AND NOT BUILD_SHARED_LIBS)
    add_subdirectory(release/plugin)
  endif()
  if(PEERQ_BUILD_TOOLS)
    add_subdirectory(interfaces/tool)
    add_subdirectory(project/docs)
    if(PEERQ_WITH_C)
      add_subdirectory(interfaces/python)
      add_subdirectory(interfaces/ways)
    endif()
    if(PEERQ_WITH_HTTP)
      add_subdirectory(interfaces/clients)
      add_subdirectory(release/deployment)
    endif()
  endif()
endif()
