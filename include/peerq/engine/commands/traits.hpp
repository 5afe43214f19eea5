#pragma once
// What a command declares about itself, so that the node needs no list of commands
// (docs/contributing/README.md, adding a command).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string_view>

#include "peerq/base/rights.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The newest version of the state machine's rules. A rule may change only under a new version, and an entry
/// of a version above this one is refused (S53).
inline constexpr std::uint16_t entry_version = 12;
/// The version of every new entry that needs no later one. Each peer that this release talks to reads it.
inline constexpr std::uint16_t entry_version_floor = 11;
/// The version of the first release's entries, which follow none of the `EntryRules`.
inline constexpr std::uint16_t entry_version_base = 3;

/// The rules that an entry of a version follows. A stored entry keeps its meaning, so none is ever removed.
struct EntryRules {
  std::uint16_t version = entry_version;

  /// A redrive is refunded for a message that its target refuses.
  constexpr bool refunds_redrives() const noexcept { return version >= 4; }
  /// A new queue gets fewer parts instead of one on a shard without a majority.
  constexpr bool avoids_dead_shards() const noexcept { return version >= 7; }
  /// A session's settlement can take several entries too (S44).
  constexpr bool paces_settles() const noexcept { return version >= 7; }
  /// Sends and settlements can ask for the rules of SQS (S87). In an older entry the request is ignored.
  constexpr bool has_sqs_rules() const noexcept { return version >= 7; }
  /// A queue counts its duplicates.
  constexpr bool counts_duplicates() const noexcept { return version >= 9; }
  /// A replacement keeps the time that it names (S97).
  constexpr bool keeps_replacement_time() const noexcept { return version >= 9; }
  /// A full subscriber prefers a copy to its older messages (S101).
  constexpr bool prefers_new_copies() const noexcept { return version >= 9; }
  /// A message that no user has seen can return as if it had not been leased (S110).
  constexpr bool returns_unseen() const noexcept { return version >= 9; }
  /// A release can delay its message (S94).
  constexpr bool delays_releases() const noexcept { return version >= 9; }
  /// A bulk retry limits its moving messages for each destination separately (S108).
  constexpr bool separates_retries() const noexcept { return version >= 9; }
  /// A redrive can also move the messages that are no dead letters (S73).
  constexpr bool redrives_all_messages() const noexcept { return version >= 9; }
  /// Deleting a queue with many schedules or sources takes several entries (S118).
  constexpr bool slices_deletions() const noexcept { return version >= 9; }
  /// The outcome of a request is stored with its requester (S77).
  constexpr bool stores_requesters() const noexcept { return version >= 11; }
  /// A message counts the leases that have expired in a row (S71).
  constexpr bool counts_expired_leases() const noexcept { return version >= 11; }
  /// A reject can park its FIFO group (S45).
  constexpr bool parks_rejected_groups() const noexcept { return version >= 11; }
  /// A group records the message whose failure parks it, and continues when that message expires (S63).
  constexpr bool records_failed_messages() const noexcept { return version >= 12; }
  /// A receive can be for a worker's window (S43, S110). In an older entry the request is ignored.
  constexpr bool serves_windows() const noexcept { return version >= 12; }
  /// A delivery spends its group's turn only at its own level (S29).
  constexpr bool has_turn_per_level() const noexcept { return version >= 12; }
};

/// Something that needs an entry version above the floor.
struct Feature {
  /// A plural, for the error of a cluster that is not upgraded yet.
  std::string_view name = {};
  /// A peer that reads only older entries would misread the command. It is 0 if no peer would.
  std::uint16_t version = 0;
  /// The version under which the command follows the current rules. Its entry gets it if all peers read it.
  std::uint16_t rules_version = version;

  friend constexpr bool operator==(const Feature&, const Feature&) = default;
};

namespace features {

inline constexpr Feature none{};
inline constexpr Feature parking_causes{"the causes of parked groups", 12};
inline constexpr Feature window_receives{"receives for a window", 12};
inline constexpr Feature turns_per_level{.rules_version = 12};

}  // namespace features

/// What a request is about. It decides which component admits the request.
enum class Scope : std::uint8_t {
  queue,     ///< The messages of a queue, or a session. Goes to a shard of queues.
  catalog,   ///< Which queues exist, and their options.
  users,     ///< Users and their rights.
  members,   ///< The members of the cluster.
  node,      ///< The peer that is asked: its disk usage, its view of the cluster.
  internal,  ///< A command that a node proposes for itself. It is never forwarded.
};

/// From whom a server accepts a command.
enum class Callers : std::uint8_t {
  none,
  peers,  ///< From another peer's shard. The command must be idempotent, because it has no session.
  clients
};

/// How a command for a spread queue reaches the queue's parts.
enum class Fanout : std::uint8_t {
  none,       ///< It is not addressed to a whole queue.
  all_parts,  ///< Each part gets a copy, and the replies are joined.
  custom      ///< The router has code for it.
};

/// The `CommandTraits::audit` of a command whose wording depends on its fields. The audit log has code for
/// it.
inline constexpr std::string_view custom_audit = "custom";

/// Each command has one as its static member `traits`. The defaults are those of a command that a node
/// proposes for itself.
struct CommandTraits {
  Scope scope = Scope::internal;
  Callers callers = Callers::none;
  /// What a user needs on the queue. The scopes `users` and `members` need an administrator instead.
  Right right = Right::manage;
  /// If it depends on the fields, the command has a method `feature()` instead.
  Feature feature = features::none;
  Fanout fanout = Fanout::none;
  /// What the audit log says was asked for. `{0}` shows the first field, and so on: a text in quotes, and the
  /// id of a queue as `queue "name"`.
  std::string_view audit = {};
  /// The audit log also says how many messages were affected.
  bool counts_messages = false;
  /// The node has a request class for it, and never puts it into a `node::CommandRequest`.
  bool has_own_request = false;
  /// Unless it is 0, the command has no schema, and travels as the bytes of its fields under this number. The
  /// numbers are stored on disk: never change or reuse one.
  std::uint16_t row_kind = 0;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
