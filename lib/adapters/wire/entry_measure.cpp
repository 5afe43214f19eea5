// How many words an entry takes, before anything of it is written.

#include <entry.capnp.h>

#include <variant>

#include "adapters/wire/entry.hpp"
#include "adapters/wire/entry_columns.hpp"
#include "adapters/wire/segment.hpp"
#include "adapters/wire/short_forms.hpp"

namespace peerq::wire {

namespace {

// `body_words` returns the words of structure that a command takes outside its `schema::Command`. Only
// the commands that occur for each message have it, for speed. The others are measured by writing them.

std::size_t body_words(const engine::Send& send) {
  const std::size_t count = send.items.size();
  std::size_t words = schema_words<schema::Send> + count + words_of(count * sizeof(std::uint32_t));
  const SendColumns columns(send.items);
  if (!columns.any()) return words;
  words += columns.any_rare() ? schema_words<schema::Send::Extras> : short_send_extras.words();
  if (columns.published) {
    words += 2 * count;
    for (const auto& item : send.items)
      words += words_of(item.subject.size()) + words_of(item.content_id.size());
  }
  if (columns.unique_keys) {
    words += count;
    for (const auto& item : send.items) words += words_of(item.unique_key.size());
  }
  if (columns.subscriber_times) words += count + words_of(count);
  if (columns.pasts) words += count;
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

std::size_t body_words(const engine::Arrive& arrive) {
  return schema_words<schema::Arrive> + schema_words<schema::Kick::Id> + words_of(arrive.payload.size()) +
         words_of(arrive.group_id.size()) + words_of(arrive.note.size());
}

std::size_t body_words(const engine::Moved&) { return schema_words<schema::Moved>; }
std::size_t body_words(const engine::Tick&) { return 0; }

std::size_t command_words(const engine::CommandBody& body) {
  const auto measure = [&](const auto& held) {
    if constexpr (requires { body_words(held); }) {
      return body_words(held);
    } else {
      return measure_by_writing(body);
    }
  };
  return std::visit(measure, body);
}

}  // namespace

EntryWords measure_entry(std::span<const engine::Command> commands) {
  EntryWords words{1 + schema_words<schema::Entry> + list_words<schema::Command>(commands.size())};
  for (const auto& command : commands) {
    if (command.origin != engine::Origin{}) words.structure += schema_words<schema::Origin>;
    words.structure += command_words(command.body);
  }
  for_each_payload(commands, [&](const auto& item) { words.payloads += words_of(item.payload.size()); });
  return words;
}

}  // namespace peerq::wire
