#pragma once
// The processes that the supervisor starts: this program again, each with a part to play.

#include <string>

#include "workspace.hpp"

namespace demo {

/// The first act: an application with a durable queue in it.
inline constexpr const char* role_worker = "worker";
/// The second: a server, and two applications that are its clients.
inline constexpr const char* role_server = "server";
inline constexpr const char* role_producer = "producer";
inline constexpr const char* role_consumer = "consumer";
/// The third: applications that are peers, with their numbers behind the name, and a client of theirs.
inline constexpr const char* role_peer = "peer";
inline constexpr const char* role_cluster_producer = "cluster-producer";

/// Goes on where an earlier process of this role stopped. Returns the exit status; says on stderr what went
/// wrong.
int run_role(const std::string& role, const Workspace& workspace);

}  // namespace demo
