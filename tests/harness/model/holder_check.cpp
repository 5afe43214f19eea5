#include "harness/model/holder_check.hpp"

#include <algorithm>
#include <variant>

namespace peerq::model {
namespace {

bool carries_body(const engine::Payload& payload, const std::string& body) {
  const SharedBytes bytes = payload.cold == nullptr ? payload.bytes : payload.cold->fetch().value();
  return as_text(bytes.bytes()) == body;
}

}  // namespace

std::string HolderCheck::check(Stamps now, std::span<const engine::Command> commands,
                               const engine::Effects& effects) {
  for (std::size_t i = 0; i < std::min(commands.size(), effects.replies.size()); ++i) {
    note_command(commands[i], effects.replies[i]);
    for (const engine::Grant& grant : effects.replies[i].grants) {
      const auto sent = waiting_.extract(grant.id);
      if (sent && !carries_body(grant.payload, sent.mapped().body)) return "an outdated body is delivered";
    }
  }
  std::set<Name> held;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const auto& [id, sent] = *at;
    const auto found = system_.get(id.incarnation, id, now);
    // A message that has a source has been to a dead-letter queue and back.
    if (found && found->note.source == QueueId()) {
      if (!held.insert(sent.name).second) return "an id has two holders";
      if (!carries_body(found->payload, sent.body)) return "a holder does not have the last body";
      ++at;
    } else if (sent.may_be_gone || may_have_lost_messages(id.incarnation, effects)) {
      at = waiting_.erase(at);
    } else {
      return "the last body of an id is gone";
    }
  }
  return {};
}

void HolderCheck::note_command(const engine::Command& command, const engine::Reply& reply) {
  if (reply.code != errc::ok) return;
  std::span<const engine::ItemReply> replies = reply.items;
  if (const auto* send = std::get_if<engine::Send>(&command.body)) {
    note_sends(command.origin, send->queue, send->items, replies);
  } else if (const auto* transact = std::get_if<engine::Transact>(&command.body)) {
    for (const auto& part : transact->parts)
      replies = replies.subspan(std::min(part.erases.size(), replies.size()));
    for (const auto& part : transact->parts) {
      note_sends(command.origin, part.queue, part.sends, replies);
      replies = replies.subspan(std::min(part.sends.size(), replies.size()));
    }
  } else if (const auto* purge = std::get_if<engine::Purge>(&command.body)) {
    for (auto& [id, sent] : waiting_) sent.may_be_gone |= id.incarnation == purge->queue;
  } else if (const auto* cancel = std::get_if<engine::CancelByKey>(&command.body)) {
    for (auto& [id, sent] : waiting_)
      sent.may_be_gone |=
          id.incarnation == cancel->queue && std::get<2>(sent.name) == as_text(cancel->unique_key);
  } else if (const auto* settle = std::get_if<engine::Settle>(&command.body)) {
    // Under `keep_first`, an older message that returns unseen cancels the holder (S110).
    const engine::QueueConfig* config = system_.config(settle->queue);
    if (config == nullptr || config->options.deduplication_mode != DeduplicationMode::keep_first) return;
    for (auto& [id, sent] : waiting_) sent.may_be_gone |= id.incarnation == settle->queue;
  } else if (const auto* configure = std::get_if<engine::Configure>(&command.body)) {
    // A new retention hides messages before an event reports their expiry.
    if (!configure->config.options.retention) return;
    for (auto& [id, sent] : waiting_) sent.may_be_gone |= id.incarnation == configure->config.id;
  } else if (std::holds_alternative<engine::Cancel>(command.body) ||
             std::holds_alternative<engine::CancelRunning>(command.body)) {
    for (const engine::ItemReply& item : replies) {
      if (waiting_.contains(item.id)) waiting_.at(item.id).may_be_gone = true;
    }
  }
}

void HolderCheck::note_sends(const engine::Origin& origin, QueueId queue,
                             std::span<const engine::SendItem> items,
                             std::span<const engine::ItemReply> replies) {
  const engine::QueueConfig* config = system_.config(queue);
  if (config == nullptr || config->options.deduplication_mode == DeduplicationMode::window) return;
  const bool by_group = config->options.deduplication_scope == DeduplicationScope::group;
  const bool replaces = config->options.deduplication_mode == DeduplicationMode::keep_last;
  for (std::size_t i = 0; i < std::min(items.size(), replies.size()); ++i) {
    const engine::SendItem& item = items[i];
    const engine::ItemReply& reply = replies[i];
    const Bytes key = item.unique_key.empty() ? item.deduplication_id : item.unique_key;
    if (key.empty() || reply.code != errc::ok || (reply.deduplicated && !replaces)) continue;
    if (origin.session != SessionId() && !answered_.emplace(origin.session, origin.sequence, reply.id).second)
      continue;
    const Name name(queue, as_text(by_group ? item.group_id : Bytes()), as_text(key));
    for (auto& [id, sent] : waiting_) sent.may_be_gone |= replaces && sent.name == name;
    waiting_[reply.id] = {name, std::string(as_text(item.payload))};
  }
}

/// Whether the queue is deleted, or the entry may have dropped or expired one of its messages.
bool HolderCheck::may_have_lost_messages(QueueId queue, const engine::Effects& effects) {
  const auto removes = [queue](const engine::Event& event) {
    return event.queue == queue && event.kind != engine::EventKind::parked &&
           event.kind != engine::EventKind::lease_lapsed;
  };
  return system_.config(queue) == nullptr || std::ranges::any_of(effects.events, removes);
}

}  // namespace peerq::model
