#pragma once
// The commands of the catalog shard. Like those in command.hpp, they are views.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/rights.hpp"
#include "peerq/base/shard_options.hpp"
#include "peerq/engine/commands/spreading.hpp"
#include "peerq/engine/commands/topic_role.hpp"
#include "peerq/engine/commands/traits.hpp"

namespace peerq::engine {
inline namespace v1 {

/// A peer that can store replicas of spread shards. With `EntryRules::avoids_dead_shards`, it may also be an
/// unreachable peer that still has replicas but is no desired member.
struct ShardHolder {
  PeerId peer;
  bool is_reachable = true;

  static void fields(auto& self, auto visit) { visit(self.peer, self.is_reachable); }
};

struct CreateQueue {
  std::string_view name;
  QueueOptions options;
  /// The caller did not choose `options.home`, so it applies only if the queue is new.
  bool any_home = false;
  /// Set by the proposer if a new queue is to be spread over shards of its own choice.
  std::span<const ShardHolder> holders = {};
  bool is_topic = false;

  static constexpr CommandTraits traits{
      .scope = Scope::catalog, .callers = Callers::clients, .right = Right::manage, .audit = custom_audit};
  static void fields(auto& self, auto visit) {
    visit(self.name, self.options, self.any_home, self.holders, self.is_topic);
  }
  /// Whether it says on which spread shards the queue belongs.
  bool is_placed() const noexcept { return !holders.empty() || !options.beside.empty(); }
};

struct UpdateQueue {
  std::string_view name;
  /// The queue must still have this id; 0 accepts any queue of that name.
  QueueId queue;
  QueueOptions options;
  /// The caller did not know the numbered options, so they keep their values. Only earlier releases set it.
  bool keeps_numbered_options = false;

  static constexpr CommandTraits traits{.scope = Scope::catalog,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .audit = "update queue {0} ({2})"};
  static void fields(auto& self, auto visit) {
    visit(self.name, self.queue, self.options, self.keeps_numbered_options);
  }
};

struct PauseQueue {
  std::string_view name;
  QueueId queue;
  bool paused = true;

  static constexpr CommandTraits traits{
      .scope = Scope::catalog, .callers = Callers::clients, .right = Right::manage, .audit = custom_audit};
  static void fields(auto& self, auto visit) { visit(self.name, self.queue, self.paused); }
};

/// Callers name the queue by id, at the cost of a round trip, because a retry by name could delete a queue
/// that was created in between. Sessions in the catalog would solve this too, but need a new table and entry
/// version. A queue that cannot be opened is still deleted by name. A topic is deleted only by id.
///
/// A command by id erases 64 of the queue's schedules, or updates 64 sources of a dead-letter queue (S118).
/// If more are left, the engine keeps the queue and asks the leader to repeat the command. Every state in
/// between is an ordinary one, so no position is stored. Each slice of schedules asks for a checkpoint,
/// because a search passes over all rows that were erased since the last one.
struct DeleteQueue {
  std::string_view name;
  QueueId queue;
  bool force = false;

  static constexpr CommandTraits traits{
      .scope = Scope::catalog, .callers = Callers::clients, .right = Right::manage, .audit = custom_audit};
  static void fields(auto& self, auto visit) { visit(self.name, self.queue, self.force); }
};

/// Creates or updates the queue `subscriber`, and adds it to a topic or replaces its filter there. The reply
/// has the configuration of that queue.
struct Subscribe {
  /// The topic.
  std::string_view name;
  QueueId queue;
  std::string_view subscriber;
  SubjectFilter filter = {};
  /// The options that the subscriber is to have.
  QueueOptions options = {};
  /// The queue from which the caller has derived `options`, or 0 if it found none. Another queue or version
  /// must have these options already; otherwise the command fails with `in_use`.
  QueueId known_id = {};
  std::uint64_t known_version = 0;

  /// It also needs the right to manage the subscriber.
  static constexpr CommandTraits traits{.scope = Scope::catalog,
                                        .callers = Callers::clients,
                                        .right = Right::receive,
                                        .audit = "subscribe queue {2} to topic {0} ({3}; {4})"};
  static void fields(auto& self, auto visit) {
    visit(self.name, self.queue, self.subscriber, self.filter, self.options, self.known_id,
          self.known_version);
  }
};

/// The reply's `count` is 1 if the queue was a subscriber.
struct Unsubscribe {
  /// The topic.
  std::string_view name;
  QueueId queue;
  std::string_view subscriber;

  /// The right to manage the subscriber is enough too.
  static constexpr CommandTraits traits{.scope = Scope::catalog,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .audit = "unsubscribe queue {2} from topic {0}",
                                        .row_kind = 3};
  static void fields(auto& self, auto visit) { visit(self.name, self.queue, self.subscriber); }
};

/// Creates a topic to which existing queues are subscribed from the start, or changes nothing (S111). It
/// fails with `queue_exists` if the name is in use.
struct CreateSubscribedTopic {
  struct Item {
    std::string_view queue;
    SubjectFilter filter = {};

    static void fields(auto& self, auto visit) { visit(self.queue, self.filter); }
  };

  std::string_view name;
  QueueType type = QueueType::standard;
  std::uint32_t partitions = 1;
  /// Unless it is unset, the subscribers must have it too.
  QueuePlacement placement = QueuePlacement::unset;
  /// If it is empty, the topic is placed beside its first subscriber.
  std::string_view beside = {};
  /// At least one, ordered by name.
  std::span<const Item> subscribers = {};

  /// It also needs the rights of a `Subscribe` for each subscriber.
  static constexpr CommandTraits traits{.scope = Scope::catalog,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .audit = "create topic {0}{5}",
                                        .row_kind = 9};
  static void fields(auto& self, auto visit) {
    visit(self.name, self.type, self.partitions, self.placement, self.beside, self.subscribers);
  }
};

/// Gives a queue shards of its own, or more of them (S86).
struct SpreadQueue {
  std::string_view name;
  QueueId queue;
  SpreadOptions options;
  /// Set by the proposer.
  std::span<const ShardHolder> holders = {};

  static constexpr CommandTraits traits{.scope = Scope::catalog,
                                        .callers = Callers::clients,
                                        .right = Right::manage,
                                        .audit = "spread queue {0}"};
  static void fields(auto& self, auto visit) { visit(self.name, self.queue, self.options, self.holders); }
};

/// Begins the next stage of that, or records the figures of the present one.
struct AdvanceSpreading {
  QueueId queue;
  std::uint8_t generation = 0;
  SpreadProgress progress;

  static constexpr CommandTraits traits{.scope = Scope::internal};
  static void fields(auto& self, auto visit) { visit(self.queue, self.generation, self.progress); }
};

/// Makes `to` the home of a `memory` queue, which continues empty there (S82). It changes nothing unless the
/// queue's home is still `from`.
struct MoveHome {
  QueueId queue;
  PeerId from;
  PeerId to;

  static constexpr CommandTraits traits{.scope = Scope::internal, .row_kind = 11};
  static void fields(auto& self, auto visit) { visit(self.queue, self.from, self.to); }
};

/// A data shard has applied `Configure(version)`.
struct Configured {
  QueueId queue;
  std::uint64_t version = 0;

  static constexpr CommandTraits traits{.scope = Scope::internal};
  static void fields(auto& self, auto visit) { visit(self.queue, self.version); }
};

/// Creates or updates a user. Fields without a value stay unchanged.
struct PutUser {
  std::string_view name;
  /// If true, the user must not exist yet. If false, the user must exist.
  bool create = false;
  /// An administrator has every right and can manage users.
  std::optional<bool> administrator = {};
  /// The password hash (`UserRow::password`); empty disables password login.
  std::optional<std::string_view> password = {};
  std::optional<std::span<const PublicKey>> keys = {};

  static constexpr CommandTraits traits{
      .scope = Scope::users, .callers = Callers::clients, .audit = custom_audit};
  static void fields(auto& self, auto visit) {
    visit(self.name, self.create, self.administrator, self.password, self.keys);
  }
};

struct RemoveUser {
  std::string_view name;

  static constexpr CommandTraits traits{
      .scope = Scope::users, .callers = Callers::clients, .audit = "remove user {0}"};
  static void fields(auto& self, auto visit) { visit(self.name); }
};

/// Grants rights on the queues that match a name or a prefix pattern: `orders`, `orders.*` or `*`.
struct GrantRights {
  std::string_view user;
  std::string_view pattern;
  Rights rights;

  static constexpr CommandTraits traits{
      .scope = Scope::users, .callers = Callers::clients, .audit = "grant {2} on {1} to user {0}"};
  static void fields(auto& self, auto visit) { visit(self.user, self.pattern, self.rights); }
};

/// Revokes rights that were granted for exactly this pattern.
struct RevokeRights {
  std::string_view user;
  std::string_view pattern;
  Rights rights;

  static constexpr CommandTraits traits{
      .scope = Scope::users, .callers = Callers::clients, .audit = "revoke {2} on {1} from user {0}"};
  static void fields(auto& self, auto visit) { visit(self.user, self.pattern, self.rights); }
};

/// Gives a user an access key. It also succeeds if the user has this id with this secret already.
struct AddAccessKey {
  std::string_view user;
  std::string_view id;
  std::string_view secret;

  friend bool operator==(const AddAccessKey&, const AddAccessKey&) = default;
  static constexpr CommandTraits traits{
      .scope = Scope::users, .callers = Callers::clients, .audit = "add access key {1} to user {0}"};
  static void fields(auto& self, auto visit) { visit(self.user, self.id, self.secret); }
};

struct RemoveAccessKey {
  std::string_view user;
  std::string_view id;

  friend bool operator==(const RemoveAccessKey&, const RemoveAccessKey&) = default;
  static constexpr CommandTraits traits{
      .scope = Scope::users, .callers = Callers::clients, .audit = "remove access key {1} of user {0}"};
  static void fields(auto& self, auto visit) { visit(self.user, self.id); }
};

/// A kind of membership change. The values are stored on disk.
enum class MemberVerb : std::uint8_t {
  add = 0,      ///< adds a peer at `address` that has not joined yet
  claim = 1,    ///< the peer added at `address` has joined with the id `peer`
  promote = 2,  ///< makes a learner a voter
  remove = 3,
  replace = 4,    ///< adds a successor at `address`; the old peer stays until it has joined
  drain = 5,      ///< stops leading while another peer can lead
  resume = 6,     ///< undoes `drain`
  lead = 7,       ///< requests a leadership transfer; changes no stored state
  begin = 8,      ///< resets the desired membership to `present`
  set_zone = 9,   ///< records that `peer` is in `zone`
  pass_vote = 10  ///< the voter `peer` becomes a learner, and the learner at `address` a voter
};

/// A current member, according to the Raft configuration in the proposer's log.
struct PresentMember {
  PeerId peer;
  std::string_view address;
  bool votes = true;

  static void fields(auto& self, auto visit) { visit(self.peer, self.address, self.votes); }
};

/// Changes the desired membership. The leader then reconciles the Raft configuration with it, one step at a
/// time.
struct ChangeMembers {
  MemberVerb verb = MemberVerb::add;
  /// The peer to change; unused for `add`.
  PeerId peer = {};
  std::string_view address = {};
  /// add: whether the peer is to be a voter.
  bool votes = true;
  /// The current members, filled in by the proposer. A catalog without a desired membership starts from them.
  std::span<const PresentMember> present = {};
  /// add: a learner is to store replicas of spread shards, as voters do.
  bool holds_shards = false;
  /// add: a learner is to be promoted when the cluster has too few voters.
  bool is_reserve = false;
  /// Only for `set_zone`, which has no `address`.
  std::string_view zone = {};

  static constexpr CommandTraits traits{
      .scope = Scope::members, .callers = Callers::clients, .audit = custom_audit};
  static void fields(auto& self, auto visit) {
    visit(self.verb, self.peer, self.address, self.votes, self.present, self.holds_shards, self.is_reserve,
          self.zone);
  }
};

/// A kind of change of the shard map. The values are stored on disk.
enum class ShardVerb : std::uint8_t {
  configure = 0,  ///< sets `options`
  move = 1,       ///< `replica` is to leave and `peer` is to get a new one; either may be 0
  finish = 2,     ///< the shard's Raft group has completed the move
  keep = 3,       ///< `replica` is not to leave after all
  lead = 4,       ///< `peer` should lead
  lose = 5,       ///< the files of `replica` are gone
  retire = 6,     ///< removes a shard that has no queue
  gather = 7,     ///< in a new epoch: `peer` has the only replica of each shard, with ids from `replica` on
  recover = 8  ///< all replicas are dropped, and `peer` gets a new one: with the data of `replica`, or empty
};

struct ChangeShards {
  ShardVerb verb = ShardVerb::configure;
  ShardId shard = {};
  /// The shard must still have this version. Not used by `configure`, `lose` and `gather`.
  std::uint64_t version = 0;
  ReplicaId replica = {};
  PeerId peer = {};
  ShardOptions options = {};

  friend bool operator==(const ChangeShards&, const ChangeShards&) = default;
  static constexpr CommandTraits traits{
      .scope = Scope::members, .callers = Callers::clients, .audit = custom_audit};
  static void fields(auto& self, auto visit) {
    visit(self.verb, self.shard, self.version, self.replica, self.peer, self.options);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
