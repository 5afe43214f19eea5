#include "loop/admission/imported_messages.hpp"

#include <algorithm>
#include <string>

#include "peerq/engine/commands/partition.hpp"
#include "peerq/engine/rows/message_past.hpp"

namespace peerq::node {
namespace {

/// No catalog assigns this id, so it counts as that of a deleted queue.
constexpr QueueId missing_source{engine::spread_bit};

bool is_within_limits(const engine::MessagePast& past) {
  const auto is_valid = [](const engine::PastFailure& failure) {
    return failure.cause <= engine::Cause::overflow && failure.queue.size() <= limits::queue_name_size_max &&
           failure.error.size() <= limits::kept_reason_size_max;
  };
  const engine::NoteRow& note = past.note;
  return note.cause <= engine::Cause::overflow && note.last_error.size() <= limits::reason_size_max &&
         std::max(note.source_name.size(), note.origin_name.size()) <= limits::queue_name_size_max &&
         std::ranges::all_of(note.history, is_valid) && past.receive_count <= limits::max_receives_max;
}

/// A group must return to the part that its id selects. Other messages are divided by their `position`.
QueueId part_for_return(const engine::QueueConfig& source, Bytes group, std::size_t position) {
  const std::uint64_t hash = group.empty() ? engine::mix(position) : engine::partition_hash(group);
  const engine::Spreading& spreading = source.spreading;
  return engine::part_id(source, spreading.is_used()
                                     ? spreading.layouts[spreading.generation()].owner_of(hash)
                                     : hash % source.options.partitions % source.shards.size());
}

}  // namespace

Error admit_pasts(ShardRunner& shard, SendRequest& send) {
  const port::Permissions& users = shard.access.current();
  const PrincipalId user = send.origin.principal;
  const CatalogView& catalog = shard.view.catalog();
  const std::string& name = shard.replica.queues->config(send.queue)->name;
  if (Error error = users.check(user, Right::manage, name); error != errc::ok) return error;
  if (shard.replica.group != nullptr &&
      shard.replica.raft.entry_version < engine::entry_version_message_pasts)
    return {errc::not_supported, "importing the past of messages needs an upgrade of every peer"};
  for (std::size_t i = 0; i < send.items.size(); ++i) {
    engine::SendItem& item = send.items[i];
    if (item.past.empty()) continue;
    engine::MessagePast past;
    if (!engine::decode_row(item.past, past) || !is_within_limits(past))
      return {errc::invalid_argument, "the past of message " + std::to_string(i) + " is invalid"};
    engine::NoteRow& note = past.note;
    // A redrive to the source checks no right on it.
    const QueuePlace* const source = catalog.find_part(note.source);
    if (note.source_name.empty()) {
      note.source = {};
    } else if (source == nullptr || source->name != note.source_name || source->name == name ||
               !users.allowed(user, Right::send, source->name)) {
      note.source = missing_source;
    } else {
      note.source = source->spread != nullptr ? part_for_return(*source->spread, item.group_id, i)
                                              : catalog.queue_of(note.source);
    }
    note.origin = note.origin_name.empty() ? QueueId() : missing_source;
    std::string& bytes = send.names.emplace_back();
    engine::encode_row(past, bytes);
    item.past = as_bytes(bytes);
  }
  return {};
}

}  // namespace peerq::node
