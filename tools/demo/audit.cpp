#include "audit.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "journal.hpp"
#include "retry.hpp"
#include "settings.hpp"

namespace demo {

namespace {

/// How often one record appears in each journal.
struct RecordCounts {
  std::uint32_t acknowledged = 0;
  std::uint32_t processed = 0;
  std::uint32_t dead_lettered = 0;

  bool is_finished() const noexcept { return processed + dead_lettered > 0; }
};

/// Holds one entry per record, and counts unknown record numbers separately.
class Ledger {
 public:
  explicit Ledger(std::size_t records) : counts_(records) {}

  void record(RecordNumber number, std::uint32_t RecordCounts::* where) {
    if (number < counts_.size())
      ++(counts_[number].*where);
    else
      ++unknown_;
  }

  const std::vector<RecordCounts>& counts() const noexcept { return counts_; }
  std::uint64_t unknown() const noexcept { return unknown_; }

 private:
  std::vector<RecordCounts> counts_;
  std::uint64_t unknown_ = 0;
};

void count_outcomes(const Ledger& ledger, Audit& audit) {
  for (const auto& record : ledger.counts()) {
    const bool acknowledged = record.acknowledged > 0;
    audit.acknowledged += acknowledged ? 1 : 0;
    audit.unacknowledged += acknowledged ? 0 : 1;
    audit.lost += acknowledged && !record.is_finished() ? 1 : 0;
    audit.processed += record.processed > 0 ? 1 : 0;
    audit.processed_again += record.processed > 1 ? record.processed - 1 : 0;
    audit.dead_lettered += record.dead_lettered > 0 ? 1 : 0;
  }
  audit.never_sent = ledger.unknown();
}

std::uint64_t messages_in(const peerq::QueueStatistics& queue) {
  return queue.ready + queue.delayed + queue.in_flight + queue.parked + queue.moving;
}

/// Queue statistics also survive crashes.
void read_queue_statistics(peerq::QueueService& queues, Audit& audit) {
  const auto statistics_of = [&queues](const char* name) {
    const auto opened = with_retries([&] { return queues.open_queue(name); }).value();
    return with_retries([&] { return opened.statistics(); }).value();
  };
  const auto queue = statistics_of(queue_name);
  const auto dead = statistics_of(dead_letter_queue_name);
  audit.redelivered = queue.redelivered;
  audit.left_in_queues = messages_in(queue) + messages_in(dead);
}

/// A message never has the same receive count twice. A count may be missing if its receiver was killed.
std::uint64_t count_wrong_receive_counts(const std::vector<Received>& deliveries) {
  std::set<std::pair<RecordNumber, std::uint32_t>> seen;
  return static_cast<std::uint64_t>(std::ranges::count_if(deliveries, [&](const Received& one) {
    const bool in_range = one.receive_count >= 1 && one.receive_count <= attempts_max;
    return !seen.emplace(one.number, one.receive_count).second || !in_range;
  }));
}

}  // namespace

Audit run_audit(const Workspace& workspace, std::size_t records, peerq::QueueService& queues) {
  Audit audit;
  Ledger ledger(records);
  for (const auto number : read_numbers(workspace.acknowledged()))
    ledger.record(number, &RecordCounts::acknowledged);
  for (const auto number : read_numbers(workspace.dead_lettered()))
    ledger.record(number, &RecordCounts::dead_lettered);
  for (const auto& what : read_digested(workspace.processed())) {
    ledger.record(what.number, &RecordCounts::processed);
    ++(what.from_file ? audit.files_digested : audit.lines_digested);
    audit.bytes_digested += what.size;
  }
  count_outcomes(ledger, audit);
  audit.wrong_receive_counts = count_wrong_receive_counts(read_received(workspace.received()));
  read_queue_statistics(queues, audit);
  return audit;
}

}  // namespace demo
