#pragma once
// The steps that the declarations of queues, topics and subscribers share (S9).

#include <optional>
#include <string_view>

#include "api/node_state.hpp"
#include "peerq/queue_declaration.hpp"

namespace peerq::detail {

/// Returns `options` with the values that `named` gives.
QueueOptions with_declared(QueueOptions options, const QueueDeclaration& named);
/// The options that an existing queue has after the declaration.
Result<QueueOptions> declared_options(const NodeState& state, const engine::QueueConfig& queue,
                                      const QueueDeclaration& declaration);

/// Returns a queue's options as the start of a change that has not named `poison` yet.
QueueOptions with_unnamed_poison(const NodeState& state, QueueOptions stored);
/// Chooses the `poison` of a FIFO queue unless it is named, and notes that in a tag (S45). `stored` is null
/// for a new queue.
void resolve_poison(const NodeState& state, QueueOptions& wanted, const QueueOptions* stored);
/// Whether the queue's `poison` changes with its dead-letter queue.
bool has_default_poison(const QueueOptions& options);

/// Validates the options, and gives zones their exact names, which is how every version expects them in the
/// log.
Error prepare_options(const port::Calendar& known, std::string_view name, QueueOptions& options);
/// The windows that the queue already has pass even if their zone is missing.
Error prepare_options(NodeState& state, std::string_view name, QueueOptions& options);
/// Logs the `options_warning`, if there is one.
void warn_about_options(const NodeState& state, std::string_view name, const QueueOptions& options);

/// Refuses options that would not do what they seem to say, unless the queue has them already (S9). `stored`
/// is null for a new queue. It may block.
Result<void> check_intent(NodeState& state, std::string_view name, const QueueOptions& wanted,
                          const QueueOptions* stored);
/// The same for a caller that has not read the queue. It does so only if the options are in doubt.
Result<void> check_intent_by_name(NodeState& state, std::string_view name, const QueueOptions& wanted,
                                  bool may_create);
/// Refuses a declaration that names no durability, if the queue has a weaker one than it would be created
/// with.
Result<void> check_implied_durability(NodeState& state, const engine::QueueConfig& queue,
                                      const QueueDeclaration& declaration);

/// Looks the name up in the catalog of the local or connected peer.
std::optional<engine::QueueConfig> find_without_quorum(NodeState& state, std::string_view name,
                                                       bool is_topic);
/// Returns the queue if that catalog has it as declared.
std::optional<engine::QueueConfig> find_as_declared(NodeState& state, std::string_view name,
                                                    const QueueDeclaration& declaration);
/// The same, but the declaration is repeated once there is a leader. Otherwise it returns `no_quorum`. A
/// service that exited over that error would take its vote away from the cluster (S48).
Result<engine::QueueConfig> declare_without_quorum(NodeState& state, std::string_view name,
                                                   const QueueDeclaration& declaration,
                                                   const Error& no_quorum);

}  // namespace peerq::detail
