#pragma once
// I10 by replay: compares every reply in a history with the reference model's reply to the same log. The test
// reads the node's log and passes in its entries in order.

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "harness/history/checkers.hpp"
#include "harness/model/reference_model.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::history {

/// "<incarnation><sequence>" as 32 hex digits: how histories name messages.
std::string message_name(MessageId id);

class LogReplay {
 public:
  /// Applies the log's next entry to the model and keeps its replies.
  void apply(LogIndex index, const engine::EntryView& entry);
  /// Compares every operation of the history that has a log index; the others count as undecided.
  Findings check(const History& history) const;
  /// The same for a history without log indices, after the whole log was applied: each reply about a message
  /// must be explained by some entry that concerns it.
  Findings check_by_message(const History& history) const;

  const model::ReferenceModel& model() const noexcept { return model_; }

 private:
  struct Entry {
    std::vector<engine::Command> commands;
    std::vector<std::vector<engine::SettleItem>> settles;
    engine::Effects effects;
  };

  bool explains(const Entry& entry, const Operation& operation) const;
  void note_messages(std::uint64_t index, const Entry& entry);

  model::ReferenceModel model_;
  std::map<std::uint64_t, Entry> entries_;
  /// By message name, the entries that sent, delivered or settled it.
  std::map<std::string, std::vector<std::uint64_t>> concerning_;
  /// The name of the message delivered from each queue position.
  std::map<std::pair<QueueId, Sequence>, std::string> handed_out_;
};

}  // namespace peerq::history
