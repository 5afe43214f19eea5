#include "adapters/storage/journal/journal_index.hpp"

#include "adapters/storage/log/log_record.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

JournalIndex::JournalIndex(const StoredStates& stored, std::uint64_t page_size) : page_size_(page_size) {
  for (std::size_t i = 0; i < durable_shards; ++i) {
    shards_[i].stored = stored[i];
    shards_[i].hard = stored[i].hard;
    shards_[i].snapshot = stored[i].snapshot;
  }
}

std::uint64_t JournalIndex::lmdb_bytes(const std::vector<port::LogWrite>& writes) const noexcept {
  std::uint64_t sum = 0;
  for (const port::LogWrite& write : writes) {
    for (const port::LogRecord& record : write.records)
      sum += stored_record_size(record_header_size + record.body.size(), page_size_);
  }
  return sum;
}

void JournalIndex::subtract(const RecordPlace& record) noexcept {
  record_bytes_ -= record.size;
  lmdb_bytes_ -= stored_record_size(record.size, page_size_);
}

void JournalIndex::drop_up_to(Shard& shard, LogIndex last) noexcept {
  for (auto& records = shard.records; !records.empty() && records.front().index <= last; records.pop_front())
    subtract(records.front());
}

bool JournalIndex::apply(const FrameContents& frame) {
  auto record = frame.records.begin();
  for (const FrameContents::Write& write : frame.writes) {
    Shard& shard = shards_[write.shard.value];
    auto& records = shard.records;
    for (; write.cut_from && !records.empty() && records.back().index >= *write.cut_from; records.pop_back())
      subtract(records.back());
    for (std::size_t count = 0; count < write.records; ++count, ++record) {
      if (!records.empty() && record->index != next(records.back().index)) return false;
      records.push_back(*record);
      record_bytes_ += record->size;
      lmdb_bytes_ += stored_record_size(record->size, page_size_);
    }
    if (write.hard) shard.hard = *write.hard;
    if (write.snapshot) {
      shard.snapshot = *write.snapshot;
      shard.snapshot.generation = shard.stored.snapshot.generation;
      drop_up_to(shard, shard.snapshot.index);
    }
  }
  return true;
}

bool JournalIndex::is_contiguous() const noexcept {
  return std::ranges::all_of(shards_, [](const Shard& shard) {
    return shard.snapshot.index >= shard.stored.snapshot.index &&
           (shard.records.empty() || shard.records.front().index == next(shard.base()));
  });
}

bool JournalIndex::accepts(const std::vector<port::LogWrite>& writes) const {
  std::array<LogIndex, durable_shards> lasts;
  std::ranges::transform(shards_, lasts.begin(), &Shard::last);
  for (const port::LogWrite& write : writes) {
    PEERQ_ASSERT(write.shard.value < durable_shards);
    const Shard& shard = shards_[write.shard.value];
    LogIndex& last = lasts[write.shard.value];
    if (write.cut_from && *write.cut_from <= shard.base()) return false;
    if (write.snapshot && write.snapshot->generation > shard.snapshot.generation) return false;
    if (write.cut_from) last = std::min(last, LogIndex(write.cut_from->value - 1));
    for (const port::LogRecord& record : write.records) {
      last = next(last);
      PEERQ_ASSERT(record.index == last);
    }
    if (!write.snapshot) continue;
    PEERQ_ASSERT(write.snapshot->index >= shard.snapshot.index);
    last = std::max(last, write.snapshot->index);
  }
  return true;
}

port::ShardLogState JournalIndex::state(ShardId id) const {
  const Shard& shard = shards_[id.value];
  const Term base_term = shard.base() == shard.snapshot.index ? shard.snapshot.term : shard.stored.last_term;
  return {.first = next(shard.snapshot.index),
          .last = shard.last(),
          .last_term = shard.records.empty() ? base_term : shard.records.back().term,
          .hard = shard.hard,
          .snapshot = shard.snapshot};
}

std::optional<std::uint64_t> JournalIndex::oldest_sequence() const noexcept {
  std::optional<std::uint64_t> oldest;
  for (const Shard& shard : shards_) {
    if (shard.records.empty()) continue;
    const std::uint64_t sequence = shard.records.front().sequence;
    oldest = std::min(oldest.value_or(sequence), sequence);
  }
  return oldest;
}

std::uint64_t JournalIndex::record_count() const noexcept {
  std::uint64_t count = 0;
  for (const Shard& shard : shards_) count += shard.records.size();
  return count;
}

bool JournalIndex::has_pending_trim() const noexcept {
  return std::ranges::any_of(shards_, [](const Shard& shard) {
    return shard.stored.first <= std::min(shard.stored.last, shard.snapshot.index);
  });
}

port::LogWrite JournalIndex::metadata_write(ShardId id) const {
  const Shard& shard = shards_[id.value];
  port::LogWrite write;
  write.shard = id;
  if (shard.hard != shard.stored.hard) write.hard = shard.hard;
  if (shard.snapshot != shard.stored.snapshot) write.snapshot = shard.snapshot;
  return write;
}

void JournalIndex::moved(const StoredStates& stored) {
  for (std::size_t i = 0; i < durable_shards; ++i) {
    shards_[i].stored = stored[i];
    drop_up_to(shards_[i], stored[i].last);
  }
}

}  // namespace peerq::storage
