#pragma once
// One log line for each administrative command, written by the peer that the caller has asked, before it
// answers.

#include <memory>
#include <string>

#include "node/loop/local_node.hpp"

namespace peerq::detail {

/// Says what a command asks for, without passwords, secrets or message bodies. Empty if it is not audited.
std::string audit_text(const engine::CommandBody& body, const node::CatalogView& catalog);

/// Writes the line for `confirm_clock`, which is not a command.
void audit_clock_confirmation(const node::LocalNode& local, PrincipalId principal, bool is_allowed);

/// Logs who has asked for which change, and the result, for each command that enters this peer through the
/// API or from a client and has succeeded, was denied, or may have happened. Call it before the first
/// request.
void enable_audit_log(const std::shared_ptr<node::LocalNode>& local);

}  // namespace peerq::detail
