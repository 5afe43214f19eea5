#pragma once
// The roles in which the supervisor starts this program.

#include <string>

#include "workspace.hpp"

namespace demo {

/// Scenario 1: an application with an embedded queue.
inline constexpr const char* role_worker = "worker";
/// Scenario 2: a server and its two clients.
inline constexpr const char* role_server = "server";
inline constexpr const char* role_producer = "producer";
inline constexpr const char* role_consumer = "consumer";
/// Scenario 3: peers, whose role names end in their number, and a client.
inline constexpr const char* role_peer = "peer";
inline constexpr const char* role_cluster_producer = "cluster-producer";

/// Runs a role, continuing the work of any earlier process in it. Prints errors to stderr and returns the
/// exit status.
int run_role(const std::string& role, const Workspace& workspace);

}  // namespace demo
