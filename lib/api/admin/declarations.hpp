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

/// Validates the options, and gives zones their exact names, which is how every version expects them in the
/// log.
Error prepare_options(const port::Calendar& known, std::string_view name, QueueOptions& options);
/// The windows that the queue already has pass even if their zone is missing.
Error prepare_options(NodeState& state, std::string_view name, QueueOptions& options);
/// Logs the `options_warning`, if there is one.
void warn_about_options(const NodeState& state, std::string_view name, const QueueOptions& options);
/// Spells out each rate below 0.1 a second that differs from the one `before`, because a C++ program that
/// writes `.rate = 20` has set 20 thousandths.
void warn_of_slow_rates(NodeState& state, std::string_view name, const QueueOptions& options,
                        const QueueOptions& before = {});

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
