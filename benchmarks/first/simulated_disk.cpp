// Durable cases on a simulated ordinary disk. For each case, this program starts itself again with
// ../programs/sync_delay.cpp preloaded. That child measures the plain case and prints its row, which the
// parent renames and reports.

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <iomanip>
#include <iostream>
#include <sstream>

#include "benchmarks/first/cases.hpp"
#include "benchmarks/peers/server_process.hpp"
#include "benchmarks/programs/sync_delay.hpp"
#include "benchmarks/support/child.hpp"

namespace peerq::bench::first {

namespace {

struct SimulatedCase {
  /// The name of the plain case.
  const char* name;
  void (*run_group)(Session& session);
  /// Whether both sides make one call at a time, each of which waits for a sync of its own.
  bool has_lone_calls = false;
};

/// Each durable group has at least one case here. All of their cases would double the time of the suite.
constexpr SimulatedCase simulated_cases[] = {{"consumer/10us/one-at-a-time", run_consumer_cases},
                                             {"consumer/10us/sqlite-1", run_consumer_cases},
                                             {"consumer/10us/sqlite-128", run_consumer_cases},
                                             {"consumer/1ms/handler", run_consumer_cases},
                                             {"host/senders-1", run_host_cases, true},
                                             {"host/senders-8", run_host_cases},
                                             {"sqlite/senders-1", run_sqlite_cases, true},
                                             {"sqlite/senders-8", run_sqlite_cases},
                                             {"sqlite/pipelined", run_sqlite_cases},
                                             {"coalescing/tcp", run_coalescing_cases},
                                             {"processes/threads", run_process_case},
                                             {"python/send", run_python_cases, true},
                                             {"python/consume", run_python_cases},
                                             {"lone/node", run_lone_cases, true},
                                             {"lone/host", run_lone_cases, true},
                                             {"lone/tcp", run_lone_cases, true},
                                             {"sizes/16KiB/senders-8", run_group_commit_case}};

/// The sync takes most of a lone call's time on both sides, so they should be almost equally fast.
constexpr double simulated_lone_target = 0.9;

/// Tries each kind of sync on a file in memory, where only the library can make it slow. A failure ends the
/// process, so nothing is released on that path.
void require_delay_in_this_process() {
  const int file = memfd_create("probe", MFD_CLOEXEC);
  const int synchronous = open(fmt::format("/proc/self/fd/{}", file).c_str(), O_WRONLY | O_DSYNC | O_CLOEXEC);
  void* const memory = mmap(nullptr, 1, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (synchronous < 0 || memory == MAP_FAILED) throw CannotMeasure("cannot create a file in memory");
  char byte = 0;
  const iovec part{&byte, 1};
  require_sync_delay("fsync", [&] { return fsync(file) == 0; });
  require_sync_delay("fdatasync", [&] { return fdatasync(file) == 0; });
  require_sync_delay("a write with O_DSYNC", [&] { return pwrite(synchronous, &byte, 1, 0) == 1; });
  require_sync_delay("a write with RWF_DSYNC", [&] { return pwritev2(file, &part, 1, 0, RWF_DSYNC) == 1; });
  require_sync_delay("msync", [&] { return msync(memory, 1, MS_SYNC) == 0; });
  munmap(memory, 1);
  close(synchronous);
  close(file);
}

/// Catches a side that escaped the library, such as a Python that is linked statically.
void require_delay_in_lone_calls(const Row& row) {
  const double delay_us = std::chrono::duration<double, std::micro>(sync_delay).count();
  for (const auto& [side, value] : {std::pair<std::string, double>("peerq", row.value),
                                    std::pair<std::string, double>(row.of.floor, row.floor_value)}) {
    const double call_us = row.of.unit == "us" ? value : 1e6 / value;
    if (call_us >= delay_us) continue;
    throw CannotMeasure(
        fmt::format("{}: a call of {} took {:.0f} us, so the delay of {:.0f} us is not in effect",
                    row.of.name, side, call_us, delay_us));
  }
}

void write_child_row(std::ostream& out, const Row& row) {
  out << std::setprecision(17) << std::quoted(row.of.suite) << ' ' << std::quoted(row.of.unit) << ' '
      << std::quoted(row.of.floor) << ' ' << row.of.target << ' ' << row.value << ' ' << row.floor_value
      << ' ' << row.ratio << ' ' << row.rounds << ' ' << row.of.versions.size() << ' ' << row.beside.size()
      << '\n';
  for (const auto& [key, text] : row.of.versions) out << std::quoted(key) << ' ' << std::quoted(text) << '\n';
  for (const auto& [key, value] : row.beside) out << std::quoted(key) << ' ' << value << '\n';
}

Row read_child_row(const std::string& name, const std::string& output) {
  std::istringstream in(output);
  Row row{.of = {{}, name, {}, {}}};
  std::size_t versions = 0;
  std::size_t figures = 0;
  in >> std::quoted(row.of.suite) >> std::quoted(row.of.unit) >> std::quoted(row.of.floor) >> row.of.target >>
      row.value >> row.floor_value >> row.ratio >> row.rounds >> versions >> figures;
  row.of.versions.resize(versions);
  row.beside.resize(figures);
  for (auto& [key, text] : row.of.versions) in >> std::quoted(key) >> std::quoted(text);
  for (auto& [key, value] : row.beside) in >> std::quoted(key) >> value;
  if (!in) throw CannotMeasure(fmt::format("{}: cannot read the child's result: {}", name, output));
  return row;
}

}  // namespace

std::vector<std::string> with_sync_delay(std::vector<std::string> command) {
  std::string libraries =
      std::filesystem::path(self_with({}).front()).replace_filename("libpeerq_bench_sync_delay.so").string();
  // The plain cases run with the user's own libraries, such as another allocator, so these do too.
  if (const auto others = peers::environment_value("LD_PRELOAD")) libraries += ':' + *others;
  command.insert(command.begin(), {"env", "LD_PRELOAD=" + libraries});
  return command;
}

void require_sync_delay(const char* what, const std::function<bool()>& sync) {
  // A busy machine can make one call slow, but hardly all of them.
  for (int attempt = 0; attempt < 20; ++attempt) {
    const Clock::time_point begin = Clock::now();
    if (!sync()) throw CannotMeasure(fmt::format("{} failed", what));
    if (Clock::now() - begin >= sync_delay) continue;
    throw CannotMeasure(
        fmt::format("{} took less than {} ms, so libpeerq_bench_sync_delay.so is not in effect", what,
                    sync_delay.count()));
  }
}

Row measure_in_delayed_child(const Settings& settings, const char* mode, const std::string& name) {
  const ChildEnd end = run_program(
      with_sync_delay(self_with({mode, name, settings.quick ? "quick" : "full", settings.data.string()})));
  if (end.status != 0) throw CannotMeasure(fmt::format("{}: the child ended with {}", name, end.status));
  Row row = read_child_row(name, end.output);
  row.of.versions.emplace_back("disk",
                               fmt::format("simulated: {} ms added to each sync", sync_delay.count()));
  return row;
}

int run_delayed_child(const std::vector<std::string>& arguments, void (*run_group)(Session& session)) {
  if (arguments.size() != 3) throw CannotMeasure("the child needs the arguments CASE quick|full DIRECTORY");
  const std::string& name = arguments[0];
  require_delay_in_this_process();
  Session session({.quick = arguments[1] == "quick",
                   .only = fmt::format("^{}$", name),
                   .data = arguments[2],
                   .has_simulated_disk = true});
  run_group(session);
  if (session.rows().size() != 1) throw CannotMeasure("there is no plain case " + name);
  write_child_row(std::cout, session.rows().front());
  return 0;
}

void run_simulated_disk_cases(Session& session) {
  for (const SimulatedCase& simulated : simulated_cases) {
    const std::string name = fmt::format("simulated-disk/{}", simulated.name);
    if (!session.begins(name)) continue;
    Row row = measure_in_delayed_child(session.settings(), "simulated-case", simulated.name);
    row.of.name = name;
    if (simulated.has_lone_calls) {
      require_delay_in_lone_calls(row);
      row.of.target = simulated_lone_target;
    }
    session.report(std::move(row));
  }
}

int run_simulated_case(const std::vector<std::string>& arguments) {
  const std::string name = arguments.empty() ? "" : arguments[0];
  const auto* const simulated = std::ranges::find(simulated_cases, name, &SimulatedCase::name);
  if (simulated == std::end(simulated_cases)) throw CannotMeasure("there is no simulated case " + name);
  return run_delayed_child(arguments, simulated->run_group);
}

}  // namespace peerq::bench::first
