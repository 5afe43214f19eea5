#pragma once
// The suite `first`: the paths that a new user tries first. It uses the workloads of the everyday suite.
//
// The cases `idle-queues` have 1,000 unused queues beside the busy one. In `host/`, `cycles` sends, receives
// and deletes in turn, and `pipelined` keeps 256 sends in flight.

#include <cstddef>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/support/session.hpp"
#include "peerq/queue_service.hpp"

namespace peerq::bench::first {

inline constexpr const char* suite_name = "first";
/// The floor that shows what receiving ahead gains or costs: the same program with `prefetch = 0`.
inline constexpr const char* one_at_a_time_floor = "one message at a time";

/// **Errors** throws CannotMeasure at the end if a group of cases failed; the other groups still run.
void run_first_suite(Session& session);

/// A default `Consumer` on a durable backlog, against simpler and faster ways to empty it.
void run_consumer_cases(Session& session);
/// `Client::open` as the host of its directory, against `Node::open`.
void run_host_cases(Session& session);
/// The same client against SQLite.
void run_sqlite_cases(Session& session);
/// A client's pipelined single sends, against batches.
void run_coalescing_cases(Session& session);
/// A queue between two threads, against a `std::deque` and against other ways to use peerq.
void run_thread_cases(Session& session);
/// One Python process, against a `sqlite3` table and against one message at a time.
void run_python_cases(Session& session);
/// The latency of a lone send against a bare program, and its system calls. It needs strace.
void run_lone_cases(Session& session);
/// Four processes on one directory, against four threads.
void run_process_case(Session& session);
/// Eight senders of large messages, against the syncs of the disk.
void run_group_commit_case(Session& session);
/// Some of the durable cases again, as `simulated-disk/CASE`, with a delay added to every sync.
void run_simulated_disk_cases(Session& session);

/// The child that measures one of them: `peerq_bench simulated-case CASE quick|full DIRECTORY`.
/// **Errors** throws CannotMeasure if its syncs are not delayed.
int run_simulated_case(const std::vector<std::string>& arguments);
/// Runs `peerq_bench MODE CASE quick|full DIRECTORY` with delayed syncs, and returns the row of the case.
Row measure_in_delayed_child(const Settings& settings, const char* mode, const std::string& name);
/// The main function of such a child, whose case is in `run_group`. **Errors** as `run_simulated_case`.
int run_delayed_child(const std::vector<std::string>& arguments, void (*run_group)(Session& session));
/// Returns a command that runs `command` with delayed syncs.
std::vector<std::string> with_sync_delay(std::vector<std::string> command);
/// Calls `sync` several times. **Errors** throws CannotMeasure if a call returns false or is not delayed.
void require_sync_delay(const char* what, const std::function<bool()>& sync);

/// Creates queues that the case never uses.
void add_idle_queues(QueueService& service, std::size_t count, Durability durability);

/// Runs a workload of ../programs/python_first.py in `directory`.
everyday::Side python_side(const std::filesystem::path& directory, const char* system, const char* workload,
                           std::size_t body_bytes);

/// Returns a count of ../programs/count_life_cycle.py, whose arguments after the program are `arguments`.
double count_with_script(const char* unit, std::vector<std::string> arguments);
/// Returns the "instructions" or "allocations" of a life cycle in a `memory` queue. It needs valgrind.
double count_life_cycle(const char* unit);

}  // namespace peerq::bench::first
