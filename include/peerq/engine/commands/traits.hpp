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
inline constexpr std::uint16_t entry_version = 10;
/// The newest version that a cluster reaches just by being upgraded. It takes a later one only at the first
/// use of a feature that needs it, so that it can be rolled back until then. This never rises.
inline constexpr std::uint16_t entry_version_automatic = 9;
/// The version of an entry that needs no newer rule (`version_needed`), so that older releases can read it.
inline constexpr std::uint16_t entry_version_base = 3;
/// From this version on, a redrive is refunded for a message that its target refuses.
inline constexpr std::uint16_t entry_version_refunds = 4;
/// From this version on, the catalog has spread queues and their shards.
inline constexpr std::uint16_t entry_version_shards = 5;
/// From this version on, users have access keys.
inline constexpr std::uint16_t entry_version_access_keys = 6;
/// From this version on, there is the right `monitor`.
inline constexpr std::uint16_t entry_version_monitor_right = 7;
/// From this version on, a sent message can have a past.
inline constexpr std::uint16_t entry_version_message_pasts = 7;
/// From this version on, a spread shard that has lost its majority can be recovered.
inline constexpr std::uint16_t entry_version_shard_recovery = 7;
/// From this version on, members have zones, and the cluster can choose its voters.
inline constexpr std::uint16_t entry_version_zones = 7;
/// From this version on, a new queue gets fewer parts instead of one on a shard without a majority.
inline constexpr std::uint16_t entry_version_live_shards = 7;
/// From this version on, a queue can be spread after its creation.
inline constexpr std::uint16_t entry_version_spreading = 7;
/// From this version on, a session's settlement can take several entries too (S44). The leader asks for it
/// when a queue has many leases.
inline constexpr std::uint16_t entry_version_paced_settles = 7;
/// From this version on, sends and settlements can follow the rules of SQS (S87). In an older entry the
/// request for them is ignored, as older releases ignore it.
inline constexpr std::uint16_t entry_version_sqs_rules = 7;
/// From this version on, a shard stores its clock lag, and planned runs can be replaced (S64, S91).
inline constexpr std::uint16_t entry_version_clock_steps = 8;
/// From this version on, a message in flight can be cancelled, and a schedule can have a deduplication id.
inline constexpr std::uint16_t entry_version_unique_jobs = 8;
/// Adds the list of numbered queue options. Each of them has its own version, in the table of options.
inline constexpr std::uint16_t entry_version_numbered_options = 8;
/// From this version on, the catalog has topics.
inline constexpr std::uint16_t entry_version_topics = 8;
/// From this version on, a topic can be created together with its subscriptions (S111).
inline constexpr std::uint16_t entry_version_subscribed_topics = 9;
/// From this version on, chosen dead letters can be retried or deleted (S108).
inline constexpr std::uint16_t entry_version_bulk_actions = 8;
/// From this version on, a queue counts its duplicates, a replacement keeps the time that it names (S97), and
/// a full subscriber prefers a copy to its older messages (S101).
inline constexpr std::uint16_t entry_version_send_rules = 9;
/// From this version on, a message can have a unique key (S109).
inline constexpr std::uint16_t entry_version_unique_keys = 9;
/// From this version on, a message that no user has seen can return as if it had not been leased (S110).
inline constexpr std::uint16_t entry_version_unseen_returns = 9;
/// From this version on, a release can delay its message (S94).
inline constexpr std::uint16_t entry_version_delayed_releases = 9;
/// From this version on, a bulk retry limits its moving messages for each destination separately (S108).
inline constexpr std::uint16_t entry_version_separate_retries = 9;
/// From this version on, a redrive can also move the messages that are no dead letters (S73).
inline constexpr std::uint16_t entry_version_full_redrives = 9;
/// From this version on, deleting a queue with many schedules or sources takes several entries (S118).
inline constexpr std::uint16_t entry_version_sliced_deletions = 9;
/// From this version on, an operator can end retry delays (S124).
inline constexpr std::uint16_t entry_version_early_retries = 10;

/// Something that commands could not always do.
struct Feature {
  /// A plural, for the error of a cluster that is not upgraded yet.
  std::string_view name = {};
  /// A peer that reads only older entries would misread the command.
  std::uint16_t version = entry_version_base;
  /// The version under which the command follows the current rules. Its entry gets it if all peers read it.
  std::uint16_t rules_version = version;

  friend constexpr bool operator==(const Feature&, const Feature&) = default;
};

namespace features {

inline constexpr Feature none{};
inline constexpr Feature refunds{"refunds of redrives", entry_version_base, entry_version_refunds};
inline constexpr Feature full_redrives{"redrives of all messages", entry_version_base,
                                       entry_version_full_redrives};
inline constexpr Feature shards{"spread queues", entry_version_shards};
inline constexpr Feature live_shards{"spread queues", entry_version_shards, entry_version_live_shards};
inline constexpr Feature access_keys{"access keys", entry_version_access_keys};
inline constexpr Feature monitor_right{"monitor rights", entry_version_monitor_right};
inline constexpr Feature message_pasts{"pasts of messages", entry_version_message_pasts};
inline constexpr Feature shard_recovery{"shard recoveries", entry_version_shard_recovery};
inline constexpr Feature zones{"automatic joins", entry_version_zones};
inline constexpr Feature spreading{"changes of a queue's shards", entry_version_spreading};
inline constexpr Feature sqs_rules{"the rules of SQS", entry_version_base, entry_version_sqs_rules};
inline constexpr Feature topics{"topics", entry_version_topics};
inline constexpr Feature subscribed_topics{"topics that begin with subscribers",
                                           entry_version_subscribed_topics};
inline constexpr Feature running_cancels{"cancellations of running jobs", entry_version_unique_jobs};
inline constexpr Feature schedule_ids{"deduplication ids of schedules", entry_version_unique_jobs};
inline constexpr Feature bulk_actions{"bulk actions on dead letters", entry_version_bulk_actions,
                                      entry_version_separate_retries};
inline constexpr Feature clock_steps{"steps of the clock", entry_version_clock_steps};
inline constexpr Feature deduplication_ids{"deduplication ids", entry_version_base, entry_version_send_rules};
inline constexpr Feature unique_keys{"unique keys", entry_version_unique_keys};
inline constexpr Feature early_retries{"early retries", entry_version_early_retries};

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
