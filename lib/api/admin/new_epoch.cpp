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

}  // namespace

/// The state at the end of a shard's log, as far as the new epoch depends on it.
struct NewEpochBuilder::ShardEnd {
  Stamps stamps;
  /// An upper bound on the sequence numbers in use.
  std::uint64_t greatest_number = 0;
};

namespace {

/// Returns the first sequence number of the new epoch. It lies beyond any that the original directory may
/// issue. As in every shard that starts anew, it also advances by 65,536 per millisecond of the wall clock,
/// so that two copies of one directory start at different numbers.
std::uint64_t next_number(std::uint64_t greatest) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  return std::max(greatest + skipped, static_cast<std::uint64_t>(std::max<std::int64_t>(ms, 0)) << 16);
}

}  // namespace

NewEpochBuilder::NewEpochBuilder(const storage::InspectedStore& found, port::Log& log, port::Entropy& entropy)
    : found_(&found), log_(&log), entropy_(&entropy), codec_(wire::make_codec()) {}

Result<std::vector<port::LogWrite>> NewEpochBuilder::writes(const std::optional<port::Server>& self) {
  std::vector<engine::PresentMember> present;
  if (self) present.push_back({self->id, self->address, true});
  const std::array only{
      engine::Command{{}, engine::ChangeMembers{.verb = engine::MemberVerb::begin, .present = present}}};
  std::vector<port::LogWrite> out;
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    const bool has_members = self && shard != interval_shard;
    auto body = has_members && shard == catalog_shard ? entry(shard, only) : entry(shard);
    if (!body) return std::move(body).error();
    port::ShardLogState log = found_->shard[shard.value].log;
    port::LogWrite& write = out.emplace_back();
    write.shard = shard;
    if (has_members) {
      // Use a new term, so that these entries cannot match a lost peer's entries at the same index.
      log.hard.term = Term(std::max(log.hard.term, log.last_term).value + 1);
      write = single_member_write(shard, log, *self);
      log.last = write.records.back().index;
      log.last_term = write.records.back().term;
    }
    write.records.push_back({next(log.last), log.last_term, port::EntryType::command, std::move(*body)});
  }
  return out;
}

Result<SharedBytes> NewEpochBuilder::entry(ShardId shard, std::span<const engine::Command> more) {
  auto end = read_end(shard);
  if (!end) return std::move(end).error();
  const std::uint64_t floor = shard == catalog_shard ? next_queue() : next_number(end->greatest_number);
  if (floor > Sequence::number_mask / 2 && shard != catalog_shard)
    return Error(errc::limit_exceeded, "this data directory has run out of message sequence numbers");
  const engine::EntryHeader header{.stamps = end->stamps, .proposer = found_->identity->identity.peer};
  std::vector<engine::Command> commands{engine::Command{{}, engine::NewEpoch{floor}}};
  commands.insert(commands.end(), more.begin(), more.end());
  return codec_->encode_entry(header, commands);
}

Result<NewEpochBuilder::ShardEnd> NewEpochBuilder::read_end(ShardId shard) {
  const auto& found = found_->shard[shard.value];
  ShardEnd end{.stamps = found.state.stamps, .greatest_number = found.greatest_number};
  std::uint64_t sent = 0;
  const auto decoder = codec_->make_decoder();
  const LogIndex first = next(found.state.applied);
  if (first > found.log.last) return end;
  auto read = log_->read(shard, first, found.log.last, [&](const port::LogRecord& record) -> Result<void> {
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

std::uint64_t NewEpochBuilder::next_queue() {
  const std::uint64_t now = std::max(found_->identity->identity.first_queue, found_->next_queue).value;
  return (now / queue_block + 1 + entropy_->number() % queue_blocks) * queue_block;
}

}  // namespace peerq::detail
