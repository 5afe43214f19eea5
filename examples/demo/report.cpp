#include "report.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "plan.hpp"
#include "words.hpp"

namespace demo {

namespace {

std::string megabytes(std::uint64_t bytes) {
  return fmt::format("{:.1f} MB", static_cast<double>(bytes) / 1e6);
}

std::string verdict(const Proof& proof) {
  if (proof.holds()) return "Nothing was lost: each acknowledged record was processed or dead-lettered.";
  std::string out = "THE PROMISE WAS BROKEN:";
  if (proof.lost > 0) out += fmt::format(" {} acknowledged and lost;", grouped(proof.lost));
  if (proof.not_sent > 0) out += fmt::format(" {} never acknowledged;", grouped(proof.not_sent));
  if (proof.from_nowhere > 0) out += fmt::format(" {} from nowhere;", grouped(proof.from_nowhere));
  if (proof.left_in_queues > 0) out += fmt::format(" {} left in the queues;", grouped(proof.left_in_queues));
  if (proof.wrong_receive_counts > 0)
    out += fmt::format(" {} with a wrong receive count;", grouped(proof.wrong_receive_counts));
  out.back() = '.';
  return out;
}

std::string what_was_digested(const Proof& proof) {
  std::string files = "digests of " + counted(proof.files_digested, "file");
  if (proof.lines_digested == 0) return files;
  return files + " and " + counted(proof.lines_digested, "line") + " naming none";
}

}  // namespace

void print_introduction(const Options& options, const Records& records, const Workplace& place) {
  fmt::print("Durable queues, and what crashes do to them, in three acts.\n\n");
  fmt::print("  input      {}: {}\n", counted(records.names.size(), "record"), records.origin);
  fmt::print("  directory  {} ({})\n", place.root.string(),
             options.keep ? "it stays" : "removed at the end; --keep keeps it");
  fmt::print("  work       {} producer threads send each record, {} in a batch, into the queue \"{}\";\n",
             producers, batch_size, queue_name);
  fmt::print(
      "             {} consumer threads take a record, compute the BLAKE2b digest of the file that it\n"
      "             names, and delete the message\n",
      consumers);
  fmt::print(
      "  queue      takes {} messages, then senders wait in line; what is sent again after a crash is\n",
      grouped(waiting_max));
  fmt::print("             known by its number (a deduplication id) and not there twice\n");
  fmt::print(
      "  failures   every {}th record fails the first time and is tried again; every {}th always fails\n",
      fails_once_every, fails_always_every);
  fmt::print("             and goes to the dead-letter queue after {} attempts\n", attempts_max);
  fmt::print("  crash      in the middle of the first two acts, with kill -9: {}; in the third twice\n",
             counted(options.kills, "time"));
}

void print_act(Plot plot) {
  const char* const text =
      plot == Plot::embedded ? "First act: the queue is inside the worker, and the worker is killed."
      : plot == Plot::served
          ? "Second act: the queue is at a server, which is killed. The producer reaches it through\n"
            "shared memory, the consumer over TCP; both are processes of their own and go on."
          : "Third act: three workers are peers of one cluster, and each has the queue. Two of them are\n"
            "reached through shared memory, the others over TCP. Whoever leads is killed, twice; a fourth\n"
            "comes, and one leaves. The producer is their client.";
  fmt::print("\n{}\n\n", text);
  std::fflush(stdout);
}

void print_kill(Plot plot, const Counts& counts) {
  const bool embedded = plot == Plot::embedded;
  fmt::print("  kill -9: the {} is dead, after {} acknowledged and {} processed records.\n",
             embedded ? "worker" : "server", grouped(counts.acknowledged), grouped(counts.processed));
  fmt::print("  A new one opens the same directory{}.\n",
             embedded ? " and goes on" : "; its clients find it by themselves");
}

void print_step(const std::string& what, const Counts& counts) {
  fmt::print("  After {} acknowledged and {} processed records:\n  {}.\n", grouped(counts.acknowledged),
             grouped(counts.processed), what);
  std::fflush(stdout);
}

void print_summary(const Act& act) {
  const Proof& proof = act.proof;
  const auto line = [](std::uint64_t number, const std::string& text) {
    fmt::print("  {:>9} {}\n", grouped(number), text);
  };
  fmt::print("\n{}\n\n", verdict(proof));
  line(proof.acknowledged, "records were sent and acknowledged: from then on a crash must not lose them");
  line(proof.processed,
       fmt::format("were processed: {}, {}", what_was_digested(proof), megabytes(proof.bytes_digested)));
  line(proof.dead_lettered, "failed every time, on purpose, and were put aside in the dead-letter queue");
  line(proof.redelivered,
       "deliveries were repeats: after a failure, or when the lease of a dead worker ended");
  line(proof.processed_again,
       "times work was done twice: the kill came between the work and the delete. Delivery is at");
  fmt::print("            least once; handlers must bear that\n");
  line(proof.wrong_receive_counts,
       "deliveries had a wrong receive count: one that came twice, or beyond the limit");
  line(proof.left_in_queues, "messages are left in the queues");
  if (act.plot == Plot::clustered) {
    line(static_cast<std::uint64_t>(act.run.longest_gap.count()),
         "milliseconds was the longest time without an acknowledged send");
  }
  fmt::print("  {:>9.1f} seconds in all, kills and restarts among them\n", act.run.time.count());
}

void print_pairs(const std::vector<Act>& acts) {
  const auto sum = [&](std::uint64_t Proof::*number) {
    std::uint64_t all = 0;
    for (const Act& act : acts) all += act.proof.*number;
    return all;
  };
  std::size_t kills = 0;
  double seconds = 0;
  std::int64_t longest_gap = 0;
  for (const Act& act : acts) {
    kills += act.run.kills.size();
    seconds += act.run.time.count();
    longest_gap = std::max<std::int64_t>(longest_gap, act.run.longest_gap.count());
  }
  fmt::print("\nAll acts together:\nkills {}\n", kills);
  fmt::print("longest-gap-ms {}\n", longest_gap);
  fmt::print("wrong-receive-counts {}\n", sum(&Proof::wrong_receive_counts));
  fmt::print("processed-again {}\n", sum(&Proof::processed_again));
  fmt::print("seconds {:.1f}\n", seconds);
  fmt::print("records-per-second {:.0f}\n", static_cast<double>(sum(&Proof::acknowledged)) / seconds);
  fmt::print("records {}\n", sum(&Proof::acknowledged));
  fmt::print("redelivered {}\n", sum(&Proof::redelivered));
  fmt::print("dead-lettered {}\n", sum(&Proof::dead_lettered));
  fmt::print("lost {}\n", sum(&Proof::lost));
}

}  // namespace demo
