#pragma once
// Compares two replies and describes the difference; formats commands and states.

#include <set>
#include <span>
#include <string>

#include "harness/model/reference_model.hpp"
#include "harness/model/system.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"

namespace peerq::model {

/// Empty when `actual` is an allowed outcome where the model says `expected`; else the first difference.
std::string difference(const engine::Effects& expected, const engine::Effects& actual,
                       std::span<const engine::Command> commands);

std::string show(const engine::EntryHeader& header, std::span<const engine::Command> commands);
std::string show(const engine::Reply& reply);
std::string show(const engine::MessageInfo& message);
/// Lists the holds sorted by kind.
std::string show(engine::Explanation explanation);
std::string show(const engine::GroupInfo& group);
/// Canonical text of a queue's counters and parameters that both sides know.
std::string show(const engine::QueueStats& facts);

/// Canonical listing of everything the model holds.
std::string dump(const ReferenceModel& model);
/// The same for the system, through its queries, with `page` messages per page.
std::string dump(System& system, Stamps now, std::size_t page);
/// What is known of these messages' outcomes.
std::string outcomes(const std::set<MessageId>& ids, const ReferenceModel& model);
std::string outcomes(const std::set<MessageId>& ids, System& system);
/// Empty when both dumps are equal; else the lines that differ.
std::string first_difference(const std::string& expected, const std::string& actual);

}  // namespace peerq::model
