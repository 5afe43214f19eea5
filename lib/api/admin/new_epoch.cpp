#include "api/admin/new_epoch.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "api/open/bootstrap.hpp"
#include "wire/codec.hpp"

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

/// The state at the end of a shard's log, as far as the new epoch depends on it.
struct ShardEnd {
  Stamps stamps;
  /// An upper bound on the sequence numbers in use.
  std::uint64_t greatest_number = 0;
};

/// Returns the first sequence number of the new epoch. It lies beyond any that the original directory may
/// issue. As in every shard that starts anew, it also advances by 65,536 per millisecond of the wall clock,
/// so that two copies of one directory start at different numbers.
std::uint64_t next_number(std::uint64_t greatest) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  return std::max(greatest + skipped, static_cast<std::uint64_t>(std::max<std::int64_t>(ms, 0)) << 16);
}

Result<ShardEnd> read_end(port::Log& log, ShardId shard, const storage::InspectedShard& found) {
  ShardEnd end{.stamps = found.state.stamps, .greatest_number = found.greatest_number};
  std::uint64_t sent = 0;
  const auto decoder = wire::make_codec()->make_decoder();
  const LogIndex first = next(found.state.applied);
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

}  // namespace

Result<std::vector<port::LogWrite>> new_epoch_writes(const storage::InspectedStore& found, port::Log& log,
                                                     port::Entropy& entropy,
                                                     const std::optional<port::Server>& self) {
  std::vector<engine::PresentMember> present;
  if (self) present.push_back({self->id, self->address, true});
  std::vector<port::LogWrite> out;
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    const auto end = read_end(log, shard, found.shard[shard.value]);
    if (!end) return end.error();
    const std::uint64_t floor =
        shard == catalog_shard ? next_queue(found, entropy) : next_number(end->greatest_number);
    if (floor > Sequence::number_mask / 2 && shard != catalog_shard)
      return Error(errc::limit_exceeded, "this data directory has run out of message sequence numbers");
    std::vector<engine::Command> commands{engine::Command{{}, engine::NewEpoch{floor}}};
    if (self && shard == catalog_shard)
      commands.push_back({{}, engine::ChangeMembers{.verb = engine::MemberVerb::begin, .present = present}});
    const engine::EntryHeader header{.stamps = end->stamps, .proposer = found.identity->identity.peer};
    SharedBytes body = wire::make_codec()->encode_entry(header, commands);
    port::ShardLogState state = found.shard[shard.value].log;
    port::LogWrite& write = out.emplace_back();
    write.shard = shard;
    if (self && shard != interval_shard) {
      // Use a new term, so that these entries cannot match a lost peer's entries at the same index.
      state.hard.term = Term(std::max(state.hard.term, state.last_term).value + 1);
      write = single_member_write(shard, state, *self);
      state.last = write.records.back().index;
      state.last_term = write.records.back().term;
    }
    write.records.push_back({next(state.last), state.last_term, port::EntryType::command, std::move(body)});
  }
  return out;
}

}  // namespace peerq::detail
