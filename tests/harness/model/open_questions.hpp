#pragma once
// Where the semantics leave an entry's result unspecified, the model adopts the engine's answer if it is an
// allowed one: the relative order of messages dead-lettered by one entry when deadlines are among the causes,
// and the length of a retry delay with jitter.
//
// If even the engine's answer does not reveal the order, the random log ends there.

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

  /// Whether the answer is in the row of a message that waits to be moved.
  bool moves() const { return kind == transfer || kind == moved_retry; }
};

/// The open questions of an entry, derived from the states before and after it.
std::vector<OpenQuestion> open_questions(const ReferenceModel& before, const ReferenceModel& model);

/// Whether a group's ring position is unspecified and unobservable: timers removed all its messages, or all
/// those of a level with its own turn, either before or after timers added the next ones.
bool places_left_open(const ReferenceModel& before, const ReferenceModel& model,
                      const std::vector<OpenQuestion>& questions);

/// Adopts the answers to all questions about `queue`. Returns the violation, or an empty string.
/// `turn` is the queue's before the entry.
std::string adopt(ReferenceModel& model, const std::vector<OpenQuestion>& questions, QueueId queue,
                  std::uint64_t turn, const std::vector<engine::MessageInfo>& answers);
/// The same for messages of `queue` that wait to be moved.
std::string adopt(ReferenceModel& model, const std::vector<OpenQuestion>& questions, QueueId queue,
                  const std::vector<engine::MovingMessage>& answers);

/// Adopts how long retry delays with jitter hold the groups of a FIFO queue (S46). Returns the violation, or
/// an empty string.
std::string adopt_held(ModelQueue& queue, const std::vector<engine::GroupInfo>& answers);

/// Whether a retry delay with jitter shows in no answer: of a FIFO group only the longest does, and none of a
/// message that was rejected in the entry that returned it.
bool delays_left_open(const ReferenceModel& model);

}  // namespace peerq::model
