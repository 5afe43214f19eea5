// The groups of the suite, with those of Python (../programs/python_first.py), instructions and the tool.

#include <fmt/format.h>

#include <fstream>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/peers/traffic.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/scratch.hpp"
#include "benchmarks/workers/cases.hpp"
#include "peerq/client.hpp"

namespace peerq::bench::workers {

namespace {

/// Lists a backlog repeatedly, as the workload `list` of Python does.
everyday::Sample list_backlog(const Settings& settings, double seconds) {
  const ScratchFolder folder(settings.data, "listing");
  Client client = Client::open({.data_dir = (folder / "data").string()}).value();
  const Queue queue = client.create_queue("bench").value();
  const std::vector<Message> batch(1'000, {peers::random_body(job_bytes)});
  for (int sent = 0; sent < 5; ++sent) queue.send_all(batch).value();
  const everyday::Stopwatch stopwatch(nullptr);
  std::uint64_t listed = 0;
  ListOptions options;
  for (const auto end = everyday::after_seconds(seconds); Clock::now() < end;) {
    const ListPage page = queue.list(options).value();
    listed += page.messages.size();
    options.after = page.next.value_or(0);
  }
  return stopwatch.rate_of(listed);
}

void run_python_workers(Session& session) {
  const ScratchFolder folder(session.settings().data, "python");
  const auto python = [&](const char* workload, const char* system = "peerq") {
    return first::python_side(folder.path(), system, workload, job_bytes);
  };
  const auto compare = [&](const char* name, const char* workload, double target, const char* floor_name,
                           const everyday::Side& floor) {
    if (!session.begins(name)) return;
    compare_briefly(session, {suite_name, name, "messages/s", floor_name, target}, python(workload), floor);
  };
  compare("python/batches", "work-batches", 1.4, "sqlite3 (WAL, FULL), 128 rows", python("work", "sqlite3"));
  compare("python/fields", "work-fields", 0.75, "plain work", python("work"));
  compare("python/concurrency-4", "work-threads", 0.7, "plain work", python("work"));
  compare("python/list", "list", 0.2, "C++",
          [&](double seconds) { return list_backlog(session.settings(), seconds); });
}

void run_instruction_case(Session& session) {
  constexpr const char* name = "instructions";
  if (!session.begins(name)) return;
  const double count = first::count_with_script("instructions", {"client", "sync", "--calls", "drain"});
  session.report_against_limit(suite_name, name, "instructions", count, 5'200);
}

/// Runs the tool on the directory in `folder`. `arguments` are for the shell, in that folder.
double count_tool_syncs(const ScratchFolder& folder, const char* arguments) {
  const std::string script = fmt::format(
      R"(cd "$1" && strace -f --seccomp-bpf -e trace=fsync,fdatasync -o trace "$2" --dir data {} && )"
      R"sh(echo syncs "$(grep -c 'sync(' trace)")sh",
      arguments);
  return need(run_for_figures({"sh", "-c", script, "sh", folder.path().string(), tool_path()}), "syncs");
}

void run_tool_cases(Session& session) {
  constexpr int lines = 1'000'000;
  const bool sends = session.begins("tool/send");
  const bool receives = session.begins("tool/receive");
  if (!sends && !receives) return;
  const ScratchFolder folder(session.settings().data, "tool");
  std::ofstream input(folder / "lines");
  for (int number = 0; number < lines; ++number) input << fmt::format("{:0{}}\n", number, job_bytes);
  input.close();
  count_tool_syncs(folder, "queue create q >/dev/null");
  const double send_syncs = count_tool_syncs(folder, "send q <lines >/dev/null");
  if (sends) session.report_against_limit(suite_name, "tool/send", "syncs", send_syncs, 1'100);
  if (!receives) return;
  const double receive_syncs =
      count_tool_syncs(folder, "receive q -n 1000000 >received && cmp lines received");
  session.report_against_limit(suite_name, "tool/receive", "syncs", receive_syncs, 3'100);
}

}  // namespace

void compare_briefly(Session& session, const Case& of, const everyday::Side& ours,
                     const everyday::Side& floor) {
  const double seconds = session.settings().quick ? 0.2 : 0.5;
  everyday::Samples samples(Kind::rate);
  for (std::size_t round = 0; round < session.settings().scaled(1, 5); ++round) {
    everyday::Sample sample = ours(seconds);
    samples.add(std::move(sample), floor(seconds).value);
  }
  samples.report(session, of);
}

void run_workers_suite(Session& session) {
  everyday::run_groups(session, {{"job", run_job_cases},
                                 {"Python", run_python_workers},
                                 {"instruction", run_instruction_case},
                                 {"tool", run_tool_cases}});
}

}  // namespace peerq::bench::workers
