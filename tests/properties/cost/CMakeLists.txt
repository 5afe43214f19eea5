# The instructions and allocations of a life cycle must stay below 110 % of the figures recorded here. These
# apply to the preset `release` with g++ 16 on Debian 12 for x86-64. Lower them when a change makes the path
# shorter. The cheapest of nine rounds counts, so that the machine's load does not matter. Occasional work,
# such as a checkpoint, is therefore left to the benchmarks.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" OR BUILD_SHARED_LIBS)
  return()
endif()

set(programs "${PROJECT_SOURCE_DIR}/benchmarks/programs")
add_executable(peerq_life_cycles "${programs}/life_cycles.cpp")
peerq_target(peerq_life_cycles)
target_link_libraries(peerq_life_cycles PRIVATE peerq::core)

# These need valgrind, which is among the packages of the group `clients`.
function(peerq_cost_test name instructions allocations)
  add_test(NAME "cost: ${name}" COMMAND "${programs}/count_life_cycle.py" $<TARGET_FILE:peerq_life_cycles>
    ${ARGN} --recorded ${instructions} ${allocations})
  set_tests_properties("cost: ${name}" PROPERTIES LABELS "cost;clients" TIMEOUT 600)
endfunction()

peerq_cost_test("a memory queue" 19400 3 node memory)
peerq_cost_test("a memory queue beside idle queues" 19400 3 node memory --idle-queues 1000)
peerq_cost_test("a durable queue" 78000 14.5 node sync)
peerq_cost_test("a durable queue in batches" 7250 1.7 node sync --calls batches)
peerq_cost_test("a FIFO queue in batches" 19100 4.9 node sync --calls fifo-batches)
peerq_cost_test("a durable queue through Client::open" 105100 48 client sync)
peerq_cost_test("a memory queue through Client::open" 25400 6.1 client memory)
peerq_cost_test("a default consumer" 7950 2.7 node sync --calls consumer)

# This test needs strace.
add_test(NAME "cost: the syncs of a default consumer" COMMAND "${programs}/count_life_cycle.py"
  $<TARGET_FILE:peerq_life_cycles> client sync --calls consumer --max-syncs 0.02)
set_tests_properties("cost: the syncs of a default consumer" PROPERTIES LABELS "cost;clients" TIMEOUT 600)

add_executable(peerq_lone_sends "${programs}/lone_sends.cpp")
peerq_target(peerq_lone_sends)
target_link_libraries(peerq_lone_sends PRIVATE peerq::peerq)

add_custom_target(peerq_cost)
add_dependencies(peerq_cost peerq_life_cycles peerq_lone_sends)

# A lone send must make no more system calls than recorded here. futex is left out, because the machine's load
# decides whether a thread sleeps. So are the look-ups of paths that a busy node repeats every 100 ms. These
# tests need strace.
function(peerq_system_calls_test way calls)
  set(name "cost: the system calls of a lone send (${way})")
  add_test(NAME "${name}" COMMAND "${programs}/count_system_calls.py" $<TARGET_FILE:peerq_lone_sends>
    ${way} --recorded ${calls})
  set_tests_properties("${name}" PROPERTIES LABELS "cost;clients" TIMEOUT 600)
endfunction()

peerq_system_calls_test(node 3)
peerq_system_calls_test(host 5)
peerq_system_calls_test(tcp 11)
peerq_system_calls_test(tls 11)
