#pragma once
// Presents the reference model in the engine's types: effects, stats, lists.

#include <span>
#include <vector>

#include "harness/model/reference_model.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"

namespace peerq::model {

/// Applies an entry to the model; `ready` are the queues that have more to deliver than before it.
engine::Effects apply(ReferenceModel& model, const engine::EntryHeader& header,
                      std::span<const engine::Command> commands);

engine::QueueStats facts(const ModelQueue& queue);
/// Every live, unexpired message, by position.
std::vector<engine::MessageInfo> list(const ReferenceModel& model, QueueId queue);
std::vector<engine::GroupInfo> groups(const ModelQueue& queue, std::optional<GroupState> state = {});
engine::MovingMessage moving_of(const engine::MovingRow::Key& key, const ModelMoving& moving);

}  // namespace peerq::model
