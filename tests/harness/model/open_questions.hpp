#pragma once
// What the semantics leave open about an entry, and how the model takes over the engine's answer once it is
// seen to be among the allowed ones: where dead-lettered messages of one entry stand among each other when
// times are among the causes, and how long a retry with jitter waits.

#include <string>
#include <vector>

#include "harness/model/reference_model.hpp"
#include "peerq/engine/commands/query.hpp"

namespace peerq::model {

struct OpenQuestion {
  enum Kind : std::uint8_t { retry, position, transfer, moved_retry } kind = retry;
  QueueId queue;
  MessageId id;
  bool either_cause = false;  // time-to-live and retention both had passed

  /// Its answer stands in the row of a message that waits to be moved.
  bool moves() const { return kind == transfer || kind == moved_retry; }
};

/// About an entry, out of the states before and after it.
std::vector<OpenQuestion> open_questions(const ReferenceModel& before, const ReferenceModel& model);

/// Whether a group's place in its ring is open, which no answer shows: all that it had went because of times,
/// before or after the next ones came because of times.
bool places_left_open(const ReferenceModel& before, const ReferenceModel& model,
                      const std::vector<OpenQuestion>& questions);

/// Takes over the answers to all questions about `queue`; says what is not allowed about them, or nothing.
/// `turn` is the queue's before the entry.
std::string adopt(ReferenceModel& model, const std::vector<OpenQuestion>& questions, QueueId queue,
                  std::uint64_t turn, const std::vector<engine::MessageInfo>& answers);
/// The same for messages of `queue` that wait to be moved.
std::string adopt(ReferenceModel& model, const std::vector<OpenQuestion>& questions, QueueId queue,
                  const std::vector<engine::MovingMessage>& answers);

/// Takes over how long groups of a FIFO queue are held by retry delays with jitter (S46); says what is not
/// allowed about it, or nothing.
std::string adopt_held(ModelQueue& queue, const std::vector<engine::GroupInfo>& answers);

/// Whether a retry delay with jitter shows in no answer: of a FIFO group only the longest does, and none of a
/// message that was rejected in the entry that returned it.
bool delays_left_open(const ReferenceModel& model);

}  // namespace peerq::model
