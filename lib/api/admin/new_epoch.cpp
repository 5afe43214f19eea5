#include "api/admin/new_epoch.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "api/open/bootstrap.hpp"
#include "wire/codec.hpp"

namespace peerq::detail {

namespace {

/// Numbers that the old directory may have given since (S58).
constexpr std::uint64_t skipped = std::uint64_t{1} << 32;
/// Ids of queues come in blocks of this; the next block is one of so many.
constexpr std::uint64_t queue_block = std::uint64_t{1} << 32;
constexpr std::uint64_t queue_blocks = std::uint64_t{1} << 24;
/// A message takes at least so many bytes in a log entry; what falls due in an entry are at most so many.
constexpr std::uint64_t message_bytes_min = 8;
constexpr std::uint64_t due_messages_max = 1'000;

}  // namespace

/// What a shard's log adds to the last checkpoint, as far as a new life has to know it.
struct NewEpochBuilder::ShardEnd {
  Stamps stamps;
  /// No message has a greater number.
  std::uint64_t greatest_number = 0;
};

namespace {

/// Behind what the old directory may give, and of two new lives of one old one each elsewhere: 65,536 numbers
/// for each millisecond of the calendar, as in every shard that starts anew.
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
      // A term that nobody had: what a lost peer has at the same place is something else.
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
