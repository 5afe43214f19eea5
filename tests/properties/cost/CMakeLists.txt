# The instructions and allocations of a life cycle must stay below 110 % of the figures recorded here. These
# apply to g++ 16 on Debian 12 for x86-64. Lower them when a change makes the path shorter. The cheapest of
# nine rounds counts, so that a pause of the machine does not matter. Occasional work, such as a checkpoint,
# is therefore left to the benchmarks.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" OR BUILD_SHARED_LIBS)
  return()
endif()

set(programs "${PROJECT_SOURCE_DIR}/benchmarks/programs")
add_executable(peerq_life_cycles "${programs}/life_cycles.cpp")
peerq_target(peerq_life_cycles)
target_link_libraries(peerq_life_cycles PRIVATE peerq::core)

# The release tree has the counts of what is shipped. New work also shows in the development tree, which
# saves CI a build of the library.
set(level release)
set(prefix "cost:")
set(labels cost clients) # that group of packages has valgrind and strace
if(CMAKE_CXX_FLAGS_RELEASE MATCHES "-Og")
  set(level dev)
  set(prefix "cost at -Og:")
  set(labels clients)
endif()

function(peerq_cost_test name script program)
  add_test(NAME "${prefix} ${name}" COMMAND "${programs}/${script}" $<TARGET_FILE:${program}> ${ARGN})
  set_tests_properties("${prefix} ${name}" PROPERTIES LABELS "${labels}" TIMEOUT 600 PROCESSORS 4)
endfunction()

# peerq_count_test(<name> <instructions in release> <instructions in dev> <allocations> <argument>...)
function(peerq_count_test name release dev allocations)
  peerq_cost_test("${name}" count_life_cycle.py peerq_life_cycles ${ARGN}
    --recorded ${${level}} ${allocations})
endfunction()

peerq_count_test("a memory queue" 19400 32200 3 node memory)
peerq_count_test("a memory queue beside idle queues" 19400 32200 3 node memory --idle-queues 1000)
peerq_count_test("a durable queue" 78000 115800 14.5 node sync)
peerq_count_test("a durable queue in batches" 7250 11050 1.7 node sync --calls batches)
peerq_count_test("a FIFO queue in batches" 19100 30000 4.9 node sync --calls fifo-batches)
peerq_count_test("a durable queue through Client::open" 105100 153800 48 client sync)
peerq_count_test("a memory queue through Client::open" 25400 40100 6.1 client memory)
peerq_count_test("a default consumer" 7950 12400 2.7 node sync --calls consumer)

# This case allocates more in every round if its threads compete with other tests for the cores.
set_tests_properties("${prefix} a durable queue through Client::open" PROPERTIES RUN_SERIAL TRUE)

peerq_cost_test("the syncs of a default consumer" count_life_cycle.py peerq_life_cycles
  client sync --calls consumer --max-syncs 0.02)

add_executable(peerq_lone_sends "${programs}/lone_sends.cpp")
peerq_target(peerq_lone_sends)
target_link_libraries(peerq_lone_sends PRIVATE peerq::peerq)

add_custom_target(peerq_cost)
add_dependencies(peerq_cost peerq_life_cycles peerq_lone_sends)

# A lone send must make no more system calls than recorded here. futex is left out, because the machine's load
# decides whether a thread sleeps. So are the look-ups of paths that a busy node repeats every 100 ms.
function(peerq_system_calls_test way calls)
  peerq_cost_test("the system calls of a lone send (${way})" count_system_calls.py peerq_lone_sends
    ${way} --recorded ${calls})
endfunction()

peerq_system_calls_test(node 3)
peerq_system_calls_test(host 5)
peerq_system_calls_test(tcp 11)
peerq_system_calls_test(tls 11)
