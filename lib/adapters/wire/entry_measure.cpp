// How many words an entry takes, before anything of it is written.

#include <entry.capnp.h>

#include <variant>

#include "wire/entry.hpp"
#include "wire/entry_columns.hpp"
#include "wire/queue_options.hpp"
#include "wire/segment.hpp"

namespace peerq::wire {

namespace {

// `body_words` returns the words of structure that a command takes outside its `schema::Command`.

std::size_t body_words(const engine::Send& send) {
  const std::size_t count = send.items.size();
  std::size_t words = schema_words<schema::Send> + count + words_of(count * sizeof(std::uint32_t));
  const SendColumns columns(send.items);
  if (!columns.any()) return words;
  words += columns.pasts        ? schema_words<schema::Send::ImportedExtras> + count
           : columns.duplicates ? schema_words<schema::Send::RelayedExtras>
                                : schema_words<schema::Send::Extras>;
  if (columns.duplicates) words += list_words<schema::Kick::Id>(count);
  if (columns.priorities) words += words_of(count);
  if (columns.due) words += count;
  if (columns.time_to_live) words += count;
  if (columns.groups) words += count;
  if (columns.deduplication) words += count;
  if (columns.outcomes) words += count;
  for (const auto& item : send.items)
    words +=
        words_of(item.group_id.size()) + words_of(item.deduplication_id.size()) + words_of(item.past.size());
  return words;
}

std::size_t body_words(const engine::Settle& settle) {
  const SettleColumns columns(settle.items);
  const std::size_t count = settle.items.size();
  std::size_t words = schema_words<schema::Settle> + list_words<schema::Settle::Lease>(count);
  if (columns.values) words += count;
  if (columns.reasons) words += count;
  if (columns.results) words += count;
  for (const auto& item : settle.items) words += words_of(item.reason.size()) + words_of(item.result.size());
  return words;
}

std::size_t body_words(const engine::Transact& transact) {
  std::size_t words = 1 + transact.parts.size() * schema_words<schema::Part>;  // an empty list has a tag too
  for (const auto& part : transact.parts) words += body_words(erases_of(part)) + body_words(sends_of(part));
  return words;
}

std::size_t body_words(const engine::Receive& receive) {
  return schema_words<schema::Receive> + words_of(receive.attempt_id.size());
}

std::size_t body_words(const engine::ReceiveSeveral& receive) {
  return schema_words<schema::ReceiveSeveral> +
         list_words<schema::ReceiveSeveral::Weighted>(receive.queues.size());
}

std::size_t body_words(const engine::OpenSession& open) {
  return has_own_idle(open) ? schema_words<schema::IdleSession> : 0;
}

std::size_t body_words(const engine::StartRedrive& start) {
  return schema_words<schema::StartRedrive> + text_words(start.source);
}

std::size_t body_words(const engine::Arrive& arrive) {
  return schema_words<schema::Arrive> + schema_words<schema::Kick::Id> + words_of(arrive.payload.size()) +
         words_of(arrive.group_id.size()) + words_of(arrive.note.size());
}

std::size_t body_words(const engine::PutSchedule& put) {
  return schema_words<schema::PutSchedule> + text_words(put.name) + text_words(put.specification) +
         text_words(put.zone) + words_of(put.item.payload.size()) + words_of(put.item.group_id.size()) +
         put.runs_ms.size();
}

std::size_t body_words(const engine::ExtendSchedule& extend) {
  return schema_words<schema::ExtendSchedule> + text_words(extend.name) + extend.runs_ms.size();
}

std::size_t body_words(const engine::PutUser& put) {
  return schema_words<schema::PutUser> + text_words(put.name) +
         text_words(put.password.value_or(std::string_view())) +
         words_of(put.keys.value_or(std::span<const PublicKey>()).size_bytes());
}

std::size_t body_words(const engine::ChangeMembers& change) {
  std::size_t words =
      schema_words<schema::ChangeMembers> + text_words(change.address) + text_words(change.zone);
  for (const auto& member : change.present) words += text_words(member.address);
  return words + list_words<schema::ChangeMembers::Member>(change.present.size());
}

std::size_t body_words(const engine::Kick& kick) {
  return schema_words<schema::Kick> + list_words<schema::Kick::Id>(kick.ids.size());
}

std::size_t body_words(const engine::Cancel& cancel) {
  return schema_words<schema::Cancel> + list_words<schema::Kick::Id>(cancel.ids.size());
}

std::size_t body_words(const engine::ChangeGroup& change) {
  return schema_words<schema::ChangeGroup> + words_of(change.group_id.size());
}

std::size_t body_words(const engine::SetWindow& window) {
  return schema_words<schema::SetWindow> + window.turns_ms.size();
}

std::size_t body_words(const engine::Configure& configure) {
  const engine::QueueConfig& config = configure.config;
  const std::size_t role = config.role.is_used()
                               ? schema_words<schema::ConfigurePart> + words_of(row_bytes(config.role).size())
                               : 0;
  return schema_words<schema::Configure> + text_words(config.name) + options_words(config.options) + role;
}

std::size_t body_words(const engine::SpreadQueue& spread) {
  return schema_words<schema::SpreadQueue> + text_words(spread.name) +
         list_words<schema::PlacedQueue::Holder>(spread.holders.size());
}

std::size_t body_words(const engine::AdvanceSpreading& advance) {
  return schema_words<schema::AdvanceSpreading> + words_of(row_bytes(advance.progress).size());
}

std::size_t body_words(const engine::AwaitGroups& await) { return words_of(row_bytes(await.range).size()); }

std::size_t rights_words(const auto& command) {
  return schema_words<schema::UserRights> + text_words(command.user) + text_words(command.pattern);
}

std::size_t named_words(const auto& command) {
  std::size_t words = schema_words<schema::NamedQueue> + text_words(command.name);
  if constexpr (requires { command.options; }) words += options_words(command.options);
  return words;
}

std::size_t body_words(const engine::GrantRights& grant) { return rights_words(grant); }
std::size_t body_words(const engine::RevokeRights& revoke) { return rights_words(revoke); }
std::size_t body_words(const engine::AddAccessKey& add) {
  return schema_words<schema::AccessKey> + text_words(add.user) + text_words(add.id) + text_words(add.secret);
}
std::size_t body_words(const engine::RemoveAccessKey& remove) {
  return schema_words<schema::AccessKey> + text_words(remove.user) + text_words(remove.id);
}
std::size_t body_words(const engine::CreateQueue& create) {
  if (!is_placed(create)) return named_words(create);
  return schema_words<schema::PlacedQueue> + named_words(create) + text_words(create.options.beside) +
         list_words<schema::PlacedQueue::Holder>(create.holders.size());
}
std::size_t body_words(const engine::ChangeShards&) {
  return schema_words<schema::ChangeShards> + schema_words<schema::ShardOptions>;
}
std::size_t body_words(const engine::UpdateQueue& update) { return named_words(update); }
std::size_t body_words(const engine::PauseQueue& pause) { return named_words(pause); }
std::size_t body_words(const engine::DeleteQueue& remove) { return named_words(remove); }

// These names are written with their NUL even if they are empty.
std::size_t body_words(const engine::RemoveSchedule& remove) { return words_of(remove.name.size() + 1); }
std::size_t body_words(const engine::RemoveUser& remove) { return words_of(remove.name.size() + 1); }

std::size_t body_words(const engine::Moved&) { return schema_words<schema::Moved>; }
std::size_t body_words(const engine::Configured&) { return schema_words<schema::Configured>; }
std::size_t body_words(const engine::SetClockLag&) { return schema_words<schema::ClockLag>; }
std::size_t body_words(const engine::NewEpoch&) { return schema_words<schema::NewEpoch>; }
std::size_t body_words(const engine::Tick&) { return 0; }
std::size_t body_words(const engine::Purge&) { return 0; }
std::size_t body_words(const engine::CloseSession&) { return 0; }
std::size_t body_words(const engine::StopRedrive&) { return 0; }

}  // namespace

EntryWords measure_entry(std::span<const engine::Command> commands) {
  EntryWords words{1 + schema_words<schema::Entry> + list_words<schema::Command>(commands.size())};
  for (const auto& command : commands) {
    if (command.origin != engine::Origin{}) words.structure += schema_words<schema::Origin>;
    words.structure += std::visit([](const auto& body) { return body_words(body); }, command.body);
  }
  for_each_payload(commands, [&](const auto& item) { words.payloads += words_of(item.payload.size()); });
  return words;
}

}  // namespace peerq::wire
