#include "report.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "number_format.hpp"
#include "settings.hpp"

namespace demo {

namespace {

std::string megabytes(std::uint64_t bytes) {
  return fmt::format("{:.1f} MB", static_cast<double>(bytes) / 1e6);
}

std::string verdict(const Audit& audit) {
  if (audit.passed()) return "Nothing was lost: each acknowledged record was processed or dead-lettered.";
  std::string out = "THE PROMISE WAS BROKEN:";
  if (audit.lost > 0) out += fmt::format(" {} acknowledged and lost;", with_commas(audit.lost));
  if (audit.unacknowledged > 0)
    out += fmt::format(" {} never acknowledged;", with_commas(audit.unacknowledged));
  if (audit.never_sent > 0) out += fmt::format(" {} from nowhere;", with_commas(audit.never_sent));
  if (audit.left_in_queues > 0)
    out += fmt::format(" {} left in the queues;", with_commas(audit.left_in_queues));
  if (audit.wrong_receive_counts > 0)
    out += fmt::format(" {} with a wrong receive count;", with_commas(audit.wrong_receive_counts));
  out.back() = '.';
  return out;
}

std::string digest_summary(const Audit& audit) {
  std::string files = "digests of " + counted(audit.files_digested, "file");
  if (audit.lines_digested == 0) return files;
  return files + " and " + counted(audit.lines_digested, "line") + " naming none";
}

}  // namespace

void print_introduction(const Options& options, const Records& records, const Workspace& workspace) {
  fmt::print("Durable queues, and what crashes do to them, in three acts.\n\n");
  fmt::print("  input      {}: {}\n", counted(records.names.size(), "record"), records.origin);
  fmt::print("  directory  {} ({})\n", workspace.root.string(),
             options.keep ? "it stays" : "removed at the end; --keep keeps it");
  fmt::print("  work       {} producer threads send each record, {} in a batch, into the queue \"{}\";\n",
             producers, batch_size, queue_name);
  fmt::print(
      "             {} consumer threads take a record, compute the BLAKE2b digest of the file that it\n"
      "             names, and delete the message\n",
      consumers);
  fmt::print(
      "  queue      takes {} messages, then senders wait in line; what is sent again after a crash is\n",
      with_commas(queue_capacity));
  fmt::print("             known by its number (a deduplication id) and not there twice\n");
  fmt::print(
      "  failures   every {}th record fails the first time and is tried again; every {}th always fails\n",
      fails_once_every, fails_always_every);
  fmt::print("             and goes to the dead-letter queue after {} attempts\n", attempts_max);
  fmt::print("  crash      in the middle of the first two acts, with kill -9: {}; in the third twice\n",
             counted(options.kills, "time"));
}

void print_scenario(Scenario scenario) {
  const char* const text =
      scenario == Scenario::embedded ? "First act: the queue is inside the worker, and the worker is killed."
      : scenario == Scenario::served
          ? "Second act: the queue is at a server, which is killed. The producer reaches it through\n"
            "shared memory, the consumer over TCP; both are processes of their own and go on."
          : "Third act: three workers are peers of one cluster, and each has the queue. Two of them are\n"
            "reached through shared memory, the others over TCP. Whoever leads is killed, twice; a fourth\n"
            "comes, and one leaves. The producer is their client.";
  fmt::print("\n{}\n\n", text);
  std::fflush(stdout);
}

void print_kill(Scenario scenario, const Counts& counts) {
  const bool embedded = scenario == Scenario::embedded;
  fmt::print("  kill -9: the {} is dead, after {} acknowledged and {} processed records.\n",
             embedded ? "worker" : "server", with_commas(counts.acknowledged), with_commas(counts.processed));
  fmt::print("  A new one opens the same directory{}.\n",
             embedded ? " and goes on" : "; its clients find it by themselves");
}

void print_step(const std::string& what, const Counts& counts) {
  fmt::print("  After {} acknowledged and {} processed records:\n  {}.\n", with_commas(counts.acknowledged),
             with_commas(counts.processed), what);
  std::fflush(stdout);
}

void print_summary(const ScenarioResult& result) {
  const Audit& audit = result.audit;
  const auto line = [](std::uint64_t number, const std::string& text) {
    fmt::print("  {:>9} {}\n", with_commas(number), text);
  };
  fmt::print("\n{}\n\n", verdict(audit));
  line(audit.acknowledged, "records were sent and acknowledged: from then on a crash must not lose them");
  line(audit.processed,
       fmt::format("were processed: {}, {}", digest_summary(audit), megabytes(audit.bytes_digested)));
  line(audit.dead_lettered, "failed every time, on purpose, and were put aside in the dead-letter queue");
  line(audit.redelivered,
       "deliveries were repeats: after a failure, or when the lease of a dead worker ended");
  line(audit.processed_again,
       "times work was done twice: the kill came between the work and the delete. Delivery is at");
  fmt::print("            least once; handlers must bear that\n");
  line(audit.wrong_receive_counts,
       "deliveries had a wrong receive count: one that came twice, or beyond the limit");
  line(audit.left_in_queues, "messages are left in the queues");
  if (result.scenario == Scenario::clustered) {
    line(static_cast<std::uint64_t>(result.run.longest_gap.count()),
         "milliseconds was the longest time without an acknowledged send");
  }
  fmt::print("  {:>9.1f} seconds in all, kills and restarts among them\n", result.run.time.count());
}

void print_totals(const std::vector<ScenarioResult>& results) {
  const auto sum = [&](std::uint64_t Audit::*number) {
    std::uint64_t all = 0;
    for (const ScenarioResult& result : results) all += result.audit.*number;
    return all;
  };
  std::size_t kills = 0;
  double seconds = 0;
  std::int64_t longest_gap = 0;
  for (const ScenarioResult& result : results) {
    kills += result.run.kills.size();
    seconds += result.run.time.count();
    longest_gap = std::max<std::int64_t>(longest_gap, result.run.longest_gap.count());
  }
  fmt::print("\nAll acts together:\nkills {}\n", kills);
  fmt::print("longest-gap-ms {}\n", longest_gap);
  fmt::print("wrong-receive-counts {}\n", sum(&Audit::wrong_receive_counts));
  fmt::print("processed-again {}\n", sum(&Audit::processed_again));
  fmt::print("seconds {:.1f}\n", seconds);
  fmt::print("records-per-second {:.0f}\n", static_cast<double>(sum(&Audit::acknowledged)) / seconds);
  fmt::print("records {}\n", sum(&Audit::acknowledged));
  fmt::print("redelivered {}\n", sum(&Audit::redelivered));
  fmt::print("dead-lettered {}\n", sum(&Audit::dead_lettered));
  fmt::print("lost {}\n", sum(&Audit::lost));
}

}  // namespace demo
