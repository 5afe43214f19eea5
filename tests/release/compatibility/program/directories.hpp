#pragma once
// Writes and reads the golden directories. All functions work in the current directory and throw on failure.

#include <cstddef>
#include <functional>
#include <peerq/peerq.hpp>
#include <string>
#include <vector>

namespace compatibility {

inline const std::vector<std::string> peer_names{"peer1", "peer2", "peer3"};

/// Changes the options of the peer with this name.
using ConfigurePeer = std::function<void(peerq::ClusterOptions&, const std::string&)>;

/// Opens the first `count` peers.
std::vector<peerq::Node> open_peers(std::size_t count, const ConfigurePeer& configure = {});
void close_all(std::vector<peerq::Node> nodes);
/// Throws if two peers have different state digests at the same entry, or a peer had to be rebuilt.
void wait_until_peers_agree(std::vector<peerq::Node>& peers);
/// Adds a user who logs in with the key in the new file `login.key`.
void add_key_user(peerq::Node& node);
[[noreturn]] void exit_without_closing();

void print_inspection(const std::string& directory);
void print_damage_count(const std::string& directory);
/// Waits for the schedule runs and expiries that fell due between `written_at` and `read_at`.
void wait_for_overdue_work(peerq::Node& node, const std::string& prefix);
/// Prints the content and behaviour of the prefixes "checkpointed." and "logged.", and tries all logins.
void print_everything(peerq::Node& node);

/// The golden directories of the first release.
/// Each writes the content twice: once up to a checkpoint, and once into the log only, after which the
/// process exits without closing. In the cluster, the third peer gets the first half as a snapshot.
[[noreturn]] void write_node();
[[noreturn]] void write_cluster();

/// Each checks the files, opens them an hour after they were written, and prints their content and behaviour.
void read_node();
void read_cluster();
/// Restores the directory `backup`, which `write_node` leaves, and prints its content.
void read_backup();

}  // namespace compatibility
