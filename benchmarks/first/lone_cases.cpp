// One blocking send at a time, against a bare program with the same threads, write and sync.

#include <filesystem>
#include <string>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/scratch.hpp"

namespace peerq::bench::first {

namespace {

constexpr const char* lone_sends_program = "peerq_bench_lone_sends";
constexpr const char* bare_sends_program = "peerq_bench_bare_sends";

// These targets only guard against a regression: each is the measured ratio, rounded down to a multiple of
// 0.05. A client's two hand-overs between threads cost about 40 us, which is the price of a call that ends by
// its timeout when a sync hangs. That matters only on a very fast disk, as the `simulated-disk/` cases show.
constexpr double lone_node_target = 0.6;
constexpr double lone_client_target = 0.45;
constexpr double lone_system_calls_target = 0.85;

std::string path_of_lone_program(const char* program) {
  return std::filesystem::path(self_with({}).front()).replace_filename(program).string();
}

Figures run_lone_round(const Settings& settings, const char* program, const char* way) {
  const ScratchFolder folder(settings.data, "lone");
  const std::string sends = std::to_string(settings.has_simulated_disk ? settings.scaled(400, 2'000)
                                                                       : settings.scaled(3'000, 10'000));
  everyday::pause_until_idle();
  return run_for_figures({path_of_lone_program(program), way, (folder / "data").string(), sends});
}

void compare_lone_latency(Session& session, const char* way, double target) {
  const std::string name = std::string("lone/") + way;
  if (!session.begins(name)) return;
  everyday::Samples samples(Kind::latency);
  for (std::size_t round = 0; round < session.settings().rounds(); ++round) {
    const Figures ours = run_lone_round(session.settings(), lone_sends_program, way);
    const Figures bare = run_lone_round(session.settings(), bare_sends_program, way);
    samples.add(
        {need(ours, "p50_us"), {{"p99_us", need(ours, "p99_us")}, {"floor_p99_us", need(bare, "p99_us")}}},
        need(bare, "p50_us"));
  }
  samples.report(session, {suite_name, name, "us", "a bare program", target});
}

void count_lone_system_calls(Session& session) {
  const char* const name = "lone/system-calls";
  if (!session.begins(name)) return;
  Figures counts = run_for_figures(
      everyday::python_command("count_system_calls.py", {path_of_lone_program(lone_sends_program), "tcp"}));
  Rounds rounds(Kind::latency);
  rounds.add(need(counts, "total"), 13);
  counts.erase("total");
  session.report({suite_name, name, "calls", "limit", lone_system_calls_target}, rounds,
                 {counts.begin(), counts.end()});
}

}  // namespace

void run_lone_cases(Session& session) {
  compare_lone_latency(session, "node", lone_node_target);
  for (const char* way : {"host", "tcp"}) compare_lone_latency(session, way, lone_client_target);
  count_lone_system_calls(session);
}

}  // namespace peerq::bench::first
