# peerq_bench measures suites (./run bench), peerq_micro single classes with Google Benchmark.
include(PeerqTests)

# The programs that the suites embed and first look at, linked as a user's would be.
foreach(program send_one idle_node life_cycles)
  add_executable(peerq_bench_${program} programs/${program}.cpp)
  peerq_target(peerq_bench_${program})
  target_link_libraries(peerq_bench_${program} PRIVATE peerq::core)
endforeach()

# tools/dev/compare_cpu.sh also builds this program with the released version.
add_executable(peerq_bench_message_cost programs/message_cost.cpp)
peerq_target(peerq_bench_message_cost)
target_link_libraries(peerq_bench_message_cost PRIVATE peerq::peerq)

# A lone send, its floor, and the library that prints their timelines.
foreach(program lone_sends bare_sends)
  add_executable(peerq_bench_${program} programs/${program}.cpp)
  peerq_target(peerq_bench_${program})
endforeach()
target_link_libraries(peerq_bench_lone_sends PRIVATE peerq::peerq)
target_link_libraries(peerq_bench_bare_sends PRIVATE Threads::Threads)
add_library(peerq_bench_timeline MODULE programs/timeline.cpp)
peerq_target(peerq_bench_timeline)
# The fortified headers define some of the functions that it wraps.
target_compile_options(peerq_bench_timeline PRIVATE -U_FORTIFY_SOURCE)
set_target_properties(peerq_bench_timeline PROPERTIES LIBRARY_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin")
target_link_libraries(peerq_bench_timeline PRIVATE ${CMAKE_DL_LIBS})

# The library that the scale suite preloads into its peers. It must be in the folder of peerq_bench.
add_library(peerq_bench_meter MODULE programs/meter.cpp)
peerq_target(peerq_bench_meter)
set_target_properties(peerq_bench_meter PROPERTIES LIBRARY_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin")
target_include_directories(peerq_bench_meter PRIVATE "${PROJECT_SOURCE_DIR}")
target_link_libraries(peerq_bench_meter PRIVATE ${CMAKE_DL_LIBS})

# The library that simulates a disk in the suites first and workers. It must be in the folder of peerq_bench.
add_library(peerq_bench_sync_delay MODULE programs/sync_delay.cpp)
peerq_target(peerq_bench_sync_delay)
target_compile_options(peerq_bench_sync_delay PRIVATE -U_FORTIFY_SOURCE)
set_target_properties(peerq_bench_sync_delay PROPERTIES LIBRARY_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin")
target_link_libraries(peerq_bench_sync_delay PRIVATE ${CMAKE_DL_LIBS})

file(GLOB sources CONFIGURE_DEPENDS main.cpp baselines/*.cpp suites/*.cpp support/*.cpp)
if(sources)
  find_package(SQLite3 REQUIRED)
  find_package(OpenSSL 3 REQUIRED)
  list(APPEND sources
    "${PROJECT_SOURCE_DIR}/tests/support/certificates.cpp"
    "${PROJECT_SOURCE_DIR}/tests/support/raw_socket.cpp"
    "${PROJECT_SOURCE_DIR}/tests/support/net/client_stream.cpp"
    "${PROJECT_SOURCE_DIR}/tests/support/net/drip.cpp"
    "${PROJECT_SOURCE_DIR}/tests/support/net/local_peers.cpp")
  file(GLOB peers_sources CONFIGURE_DEPENDS peers/*.cpp everyday/*.cpp first/*.cpp topics/*.cpp
    workers/*.cpp)
  file(GLOB scale_sources CONFIGURE_DEPENDS scale/*.cpp idle/*.cpp)
  file(GLOB http_sources CONFIGURE_DEPENDS http/*.cpp features/*.cpp)
  # These are told paths of this tree. Each is compiled alone, so that a compiler cache serves the other units
  # to every tree.
  set(with_paths main.cpp suites/embed.cpp everyday/python_cases.cpp)
  list(TRANSFORM with_paths PREPEND "${CMAKE_CURRENT_SOURCE_DIR}/")
  add_executable(peerq_bench ${with_paths})
  peerq_target(peerq_bench)
  # Only the suites that compare with other systems see the headers of their C clients. Building them needs
  # these clients, but none of their servers.
  foreach(list sources peers_sources scale_sources http_sources)
    list(REMOVE_ITEM ${list} ${with_paths})
    peerq_add_program_units(peerq_bench ${list})
  endforeach()
  foreach(client hiredis rabbitmq nats)
    find_library(PEERQ_${client}_LIBRARY ${client} REQUIRED)
    target_link_libraries(peerq_bench PRIVATE "${PEERQ_${client}_LIBRARY}")
  endforeach()
  target_include_directories(peerq_bench PRIVATE
    "${PEERQ_PRIVATE_ROOT}" "${PROJECT_SOURCE_DIR}/tests" "${PROJECT_SOURCE_DIR}")
  target_include_directories(peerq_bench SYSTEM BEFORE PRIVATE ${PEERQ_CAPNP_COMPAT})
  target_include_directories(peerq_bench SYSTEM PRIVATE "${PEERQ_CONCURRENTQUEUE_INCLUDE_DIR}")
  set_property(SOURCE main.cpp suites/embed.cpp PROPERTY COMPILE_DEFINITIONS
    PEERQ_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
    PEERQ_BINARY_DIR="${PROJECT_BINARY_DIR}"
    PEERQ_CXX_COMPILER="${CMAKE_CXX_COMPILER}"
    PEERQ_SEND_ONE="$<TARGET_FILE:peerq_bench_send_one>"
    PEERQ_IDLE_NODE="$<TARGET_FILE:peerq_bench_idle_node>")
  set_property(SOURCE everyday/python_cases.cpp PROPERTY COMPILE_DEFINITIONS
    PEERQ_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
    PEERQ_BINARY_DIR="${PROJECT_BINARY_DIR}"
    PEERQ_C_LIBRARY="$<TARGET_FILE:peerq_c>")
  add_dependencies(peerq_bench peerq_bench_send_one peerq_bench_idle_node peerq_bench_life_cycles
    peerq_bench_meter peerq_bench_lone_sends peerq_bench_bare_sends peerq_bench_timeline
    peerq_bench_sync_delay)
  if(PEERQ_BUILD_TOOLS) # for the suites everyday, features and workers
    add_dependencies(peerq_bench peerq_peerq)
  endif()
  target_link_libraries(peerq_bench PRIVATE
    peerq::testkit peerq::peerq peerq::c peerq::http fmt::fmt LMDB::LMDB SQLite::SQLite3 XxHash::headers
    CapnProto::capnp OpenSSL::SSL nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS})
endif()

file(GLOB micro_sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/micro/*.cpp")
if(micro_sources)
  find_package(benchmark REQUIRED CONFIG)
  add_executable(peerq_micro)
  peerq_target(peerq_micro)
  peerq_add_program_units(peerq_micro micro_sources)
  target_include_directories(peerq_micro PRIVATE "${PEERQ_PRIVATE_ROOT}")
  target_include_directories(peerq_micro SYSTEM BEFORE PRIVATE ${PEERQ_CAPNP_COMPAT})
  target_link_libraries(peerq_micro PRIVATE
    peerq::peerq fmt::fmt LMDB::LMDB XxHash::headers CapnProto::capnp
    benchmark::benchmark_main)
endif()
