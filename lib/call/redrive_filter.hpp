#pragma once
// Predicts which messages a redrive would move, by listing the messages and applying the redrive's filters.

#include "call/queries.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"

namespace peerq::node {

/// Returns the query for the next page of the messages that a redrive examines.
inline ReadPage redrive_page(Sequence after) {
  ReadPage query;
  query.page.state = engine::MessageState::ready;
  query.page.after = after;
  query.page.max_messages = limits::page_max;
  query.page.with_payload = false;
  return query;
}

/// Returns whether the message passes the redrive's filters.
inline bool is_selected(const engine::StartRedrive& command, const engine::MessageInfo& message) {
  if (command.selects_all_messages()) return true;
  const engine::NoteRow& note = message.note;
  if (!message.dead_lettered || note.source.value == 0) return false;
  if (!command.source.empty() && command.source != note.source_name) return false;
  return command.causes == 0 || (command.causes >> static_cast<unsigned>(note.cause) & 1U) != 0;
}

}  // namespace peerq::node
