#include "repair/new_epoch.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/wire/codec.hpp"
#include "api/open/bootstrap.hpp"

namespace peerq::detail {

namespace {

/// Sequence numbers to skip, because the original directory may have issued them since the copy (S58).
constexpr std::uint64_t skipped = std::uint64_t{1} << 32;
/// Queue ids are allocated in blocks of `queue_block`. The new block is chosen at random among the next
/// `queue_blocks`.
constexpr std::uint64_t queue_block = std::uint64_t{1} << 32;
constexpr std::uint64_t queue_blocks = std::uint64_t{1} << 24;
/// Bounds on the messages that one log entry can create: each takes at least `message_bytes_min` bytes, and
/// at most `due_messages_max` more fall due.
constexpr std::uint64_t message_bytes_min = 8;
constexpr std::uint64_t due_messages_max = 1'000;
/// Keeps the numbers that replica ids skip to a quarter of their range.
constexpr std::uint64_t replica_leads_max = std::uint64_t{1} << 20;

/// The sequence numbers of a kind of shard.
struct NumberRange {
  /// A new epoch starts no lower than the wall clock in milliseconds, shifted left by this.
  unsigned clock_shift = 0;
  std::uint64_t floor_max = 0;
};
constexpr NumberRange root_numbers{16, Sequence::number_mask / 2};
/// A page's cursor has the queue's part in the top six bits of the number, so these stay below 2^54.
constexpr NumberRange spread_numbers{11, (Sequence::number_mask + 1) / limits::partitions_max / 8 * 7};

/// The state at the end of a shard's log, as far as the new epoch depends on it.
struct ShardEnd {
  Stamps stamps;
  /// An upper bound on the sequence numbers in use.
  std::uint64_t greatest_number = 0;
};

/// Returns the first sequence number of the new epoch. It lies beyond any that the original directory may
/// issue. It also advances with the wall clock, so that two copies of one directory start at different
/// numbers.
Result<std::uint64_t> next_number(std::uint64_t greatest, NumberRange range, WallTime now,
                                  std::uint64_t lead = 0) {
  const auto ms = static_cast<std::uint64_t>(std::max<std::int64_t>(now.ms, 0));
  const std::uint64_t floor = std::max(greatest + skipped, (ms << range.clock_shift) + lead);
  if (floor <= range.floor_max) return floor;
  return Error(errc::limit_exceeded, "this data directory has run out of message sequence numbers");
}

Result<ShardEnd> read_end(port::Log& log, ShardId shard, const port::StoredShardEnd& found) {
  ShardEnd end{.stamps = found.stamps, .greatest_number = found.greatest_number};
  std::uint64_t sent = 0;
  const auto decoder = wire::make_codec()->make_decoder();
  const LogIndex first = next(found.applied);
  if (first > found.log.last) return end;
  auto read = log.read(shard, first, found.log.last, [&](const port::LogRecord& record) -> Result<void> {
    if (record.type != port::EntryType::command) return {};
    const auto entry = decoder->decode(record.body);
    if (!entry) return entry.error();
    end.stamps = entry->header.stamps;
    sent += record.body.size() / message_bytes_min + due_messages_max;
    for (const auto& command : entry->commands) {
      const auto* epoch = std::get_if<engine::NewEpoch>(&command.body);
      if (epoch != nullptr) end.greatest_number = std::max(end.greatest_number, epoch->number_floor);
    }
    return {};
  });
  if (!read) return std::move(read).error();
  end.greatest_number += sent;
  return end;
}

std::uint64_t next_queue(const storage::InspectedStore& found, port::Entropy& entropy) {
  const std::uint64_t now = std::max(found.identity->identity.first_queue, found.next_queue).value;
  return (now / queue_block + 1 + entropy.number() % queue_blocks) * queue_block;
}

/// Appends an entry of the commands, after one that makes `self` the only member.
port::LogWrite epoch_write(port::ShardLogState state, PeerId proposer, ShardId shard, const ShardEnd& end,
                           const std::vector<engine::Command>& commands,
                           const std::optional<port::Server>& self) {
  const engine::EntryHeader header{
      .version = engine::version_needed(commands), .stamps = end.stamps, .proposer = proposer};
  port::LogWrite write;
  write.shard = shard;
  if (self) {
    // Use a new term, so that these entries cannot match a lost peer's entries at the same index.
    state.hard.term = Term(std::max(state.hard.term, state.last_term).value + 1);
    write = single_member_write(shard, state, *self);
    state.last = write.records.back().index;
    state.last_term = write.records.back().term;
  }
  write.records.push_back({next(state.last), state.last_term, port::EntryType::command,
                           wire::make_codec()->encode_entry(header, commands)});
  return write;
}

}  // namespace

Result<std::vector<port::LogWrite>> new_epoch_writes(const storage::InspectedStore& found, port::Log& log,
                                                     port::Entropy& entropy,
                                                     const std::optional<port::Server>& self,
                                                     const std::optional<engine::ChangeShards>& gather) {
  std::vector<engine::PresentMember> present;
  if (self) present.push_back({self->id, self->address, true});
  const WallTime now = runtime::make_system_clock()->wall();
  std::vector<port::LogWrite> out;
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    const storage::InspectedShard& stored = found.shard[shard.value];
    const auto end =
        read_end(log, shard, {stored.log, stored.state.applied, stored.state.stamps, stored.greatest_number});
    if (!end) return end.error();
    const Result<std::uint64_t> floor = shard == catalog_shard
                                            ? next_queue(found, entropy)
                                            : next_number(end->greatest_number, root_numbers, now);
    if (!floor) return floor.error();
    std::vector<engine::Command> commands{engine::Command{{}, engine::NewEpoch{*floor}}};
    if (self && shard == catalog_shard)
      commands.push_back({{}, engine::ChangeMembers{.verb = engine::MemberVerb::begin, .present = present}});
    if (gather && shard == catalog_shard) commands.push_back({{}, *gather});
    out.push_back(epoch_write(stored.log, found.identity->identity.peer, shard, *end, commands,
                              shard != interval_shard ? self : std::nullopt));
  }
  return out;
}

/// A shard that was given up does not know which numbers it has issued, and other shards drop a transfer
/// whose number is not new. Its epochs may follow each other faster than the clock passes `skipped` numbers,
/// so the replica's id, which rises with each of them, skips as many.
port::EpochWrites replica_epoch(const port::Server& self, WallTime now) {
  return
      [self, now](const port::StoredShardEnd& stored, port::Log& log) -> Result<std::vector<port::LogWrite>> {
        const auto end = read_end(log, data_shard, stored);
        if (!end) return end.error();
        const std::uint64_t lead = std::min(self.id.value, replica_leads_max) * skipped;
        const auto floor = next_number(end->greatest_number, spread_numbers, now, lead);
        if (!floor) return floor.error();
        return std::vector{epoch_write(stored.log, self.id, data_shard, *end,
                                       {engine::Command{{}, engine::NewEpoch{*floor}}}, self)};
      };
}

}  // namespace peerq::detail
