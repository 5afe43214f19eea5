#include "report.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "number_format.hpp"
#include "settings.hpp"

namespace demo {

namespace {

std::string megabytes(std::uint64_t bytes) {
  return fmt::format("{:.1f} MB", static_cast<double>(bytes) / 1e6);
}

std::string verdict(const Audit& audit) {
  if (audit.passed()) return "Nothing was lost: each acknowledged record was processed or dead-lettered.";
  std::string out = "GUARANTEE VIOLATED:";
  if (audit.lost > 0) out += fmt::format(" {} acknowledged and lost;", with_commas(audit.lost));
  if (audit.unacknowledged > 0)
    out += fmt::format(" {} never acknowledged;", with_commas(audit.unacknowledged));
  if (audit.never_sent > 0)
    out += fmt::format(" {} delivered but never sent;", with_commas(audit.never_sent));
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
  return files + " and " + counted(audit.lines_digested, "line") + " that named no file";
}

}  // namespace

void print_introduction(const Options& options, const Records& records, const Workspace& workspace) {
  fmt::print("This demo kills processes in three scenarios, and checks that no message is lost.\n\n");
  fmt::print("  input      {}: {}\n", counted(records.names.size(), "record"), records.origin);
  fmt::print("  directory  {} ({})\n", workspace.root.string(),
             options.keep ? "kept" : "removed at the end; use --keep to keep it");
  fmt::print("  producers  {} threads send the records to the queue \"{}\" in batches of {}\n", producers,
             queue_name, batch_size);
  fmt::print("  consumers  {} threads hash the file that each record names, then delete the message\n",
             consumers);
  fmt::print("  queue      blocks senders at {} messages; deduplicates records resent after a crash\n",
             with_commas(queue_capacity));
  fmt::print("  failures   every {}th record fails once and is retried; {} records always fail\n",
             fails_once_every, always_failing.size());
  fmt::print("             and move to the dead-letter queue after {} attempts\n", attempts_max);
  fmt::print("  crashes    kill -9, {} each in scenarios 1 and 2, and twice in scenario 3\n",
             counted(options.kills, "time"));
  fmt::print("  warnings   peerq logs each dead letter, and each peer logs when it cannot reach another\n");
}

void print_scenario(Scenario scenario) {
  const char* const text =
      scenario == Scenario::embedded ? "Scenario 1: the queue is embedded in a worker, which is killed."
      : scenario == Scenario::served
          ? "Scenario 2: the queue is in a server, which is killed. The producer (over shared memory)\n"
            "and the consumer (over TCP) are separate processes and keep running."
          : "Scenario 3: three workers form a cluster, connected by shared memory and TCP. The queue is\n"
            "spread over four shards, whose replicas move when a fourth peer joins and when one leaves.\n"
            "The leader is killed twice. The producer is a client of the cluster.";
  fmt::print("\n{}\n\n", text);
}

void print_kill(Scenario scenario, const Counts& counts) {
  const bool embedded = scenario == Scenario::embedded;
  fmt::print("  kill -9: killed the {} after {} acknowledged and {} processed records.\n",
             embedded ? "worker" : "server", with_commas(counts.acknowledged), with_commas(counts.processed));
  fmt::print("  A new one opens the same directory{}.\n",
             embedded ? " and continues" : ", and the clients reconnect");
}

void print_step(const std::string& what, const Counts& counts) {
  fmt::print("  After {} acknowledged and {} processed records:\n  {}.\n", with_commas(counts.acknowledged),
             with_commas(counts.processed), what);
}

void print_detail(const std::string& line) { fmt::print("    {}\n", line); }

void print_summary(const ScenarioResult& result) {
  const Audit& audit = result.audit;
  const auto line = [](std::uint64_t number, const std::string& text) {
    fmt::print("  {:>9} {}\n", with_commas(number), text);
  };
  fmt::print("\n{}\n\n", verdict(audit));
  line(audit.acknowledged, "records sent and acknowledged");
  line(audit.processed,
       fmt::format("processed: {}, {}", digest_summary(audit), megabytes(audit.bytes_digested)));
  line(audit.dead_lettered, "dead-lettered after failing every attempt on purpose");
  line(audit.redelivered, "redeliveries, after a failure or an expired lease");
  line(audit.processed_again, "processed again after a kill before the delete (delivery is at least once)");
  line(audit.wrong_receive_counts, "deliveries with a repeated or out-of-range receive count");
  line(audit.left_in_queues, "messages left in the queues");
  if (result.scenario == Scenario::clustered) {
    line(static_cast<std::uint64_t>(result.run.longest_gap.count()),
         "ms at most between two acknowledged sends");
  }
  fmt::print("  {:>9.1f} seconds, including kills and restarts\n", result.run.time.count());
}

void print_totals(const std::vector<ScenarioResult>& results) {
  const auto sum = [&](std::uint64_t Audit::* number) {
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
  fmt::print("\nTotals:\nkills {}\n", kills);
  fmt::print("longest-gap-ms {}\n", longest_gap);
  fmt::print("wrong-receive-counts {}\n", sum(&Audit::wrong_receive_counts));
  fmt::print("processed-again {}\n", sum(&Audit::processed_again));
  fmt::print("seconds {:.1f}\n", seconds);
  fmt::print("records-per-second {:.0f}\n", static_cast<double>(sum(&Audit::acknowledged)) / seconds);
  fmt::print("redelivered {}\n", sum(&Audit::redelivered));
  fmt::print("dead-lettered {}\n", sum(&Audit::dead_lettered));
  fmt::print("records {}\n", sum(&Audit::acknowledged));
  fmt::print("lost {}\n", sum(&Audit::lost));
}

}  // namespace demo
