#pragma once
// Answers inside frames (docs/contributing/wire_formats.md, frame): by far the largest kind, so apart from
// the others.

#include <protocol.capnp.h>

#include <cstddef>

#include "peerq/port/protocol.hpp"

namespace peerq::wire {

/// Words that the head will most likely take, its root pointer too.
std::size_t guess_words(const port::Answer& answer) noexcept;

/// Whether the answer has a field that goes into `Shown`.
inline bool shows(const port::Answer& answer) noexcept {
  return !answer.configs.empty() || answer.facts || answer.page || answer.explanation || answer.groups ||
         answer.redrive || !answer.schedules.empty() || answer.outcome || answer.usage ||
         !answer.users.empty();
}

/// Whether the answer needs no more fields than `short_answer` has.
inline bool is_short(const port::Answer& answer) noexcept {
  return !answer.cluster && !answer.shards && !answer.backup && !answer.is_shard_down &&
         answer.parts_to_avoid == 0 && answer.missing_shards.empty() && answer.spreading.empty() &&
         !answer.handover && answer.report.empty();
}

/// Everything but payloads. If the answer `is_short`, `to` may be a `short_answer`.
void write_answer(schema::Answer::Builder to, const port::Answer& answer);

/// Payloads in the order in which they follow the head. Each must be in memory.
template <class Visit>
void for_each_payload(const port::Answer& answer, Visit&& visit) {
  const auto visit_one = [&](const engine::Payload& payload) {
    PEERQ_ASSERT(payload.cold == nullptr);
    visit(payload.bytes);
  };
  for (const auto& grant : answer.reply.grants) visit_one(grant.payload);
  if (!answer.page) return;
  for (const auto& message : answer.page->messages) visit_one(message.payload);
}

/// Reads a head of `words`; `payloads` are the frame's bytes behind it, all of them.
/// **Errors** throws `Malformed`, or what Cap'n Proto throws: to be called inside `guarded`.
void read_answer(schema::Answer::Reader from, std::size_t words, const SharedBytes& payloads,
                 port::Answer& answer);

}  // namespace peerq::wire
