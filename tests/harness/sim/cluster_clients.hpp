#pragma once
// Producers and consumers of a simulated cluster, each with one call at a time: remote clients, or embedded
// in any peer. Like an application, they repeat a call that failed if that does no harm. They record a
// history for the checkers of tests/harness/history.

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "harness/history/checkers.hpp"
#include "harness/sim/late_receives.hpp"
#include "harness/sim/rig.hpp"
#include "harness/sim/sometimes.hpp"
#include "harness/sim/spread/unseen_receives.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {

/// Visibility timeout of all queues.
inline constexpr Milliseconds cluster_lease{3'000};

/// The users that remote clients log in as.
inline constexpr std::array remote_users{"alice", "bob"};

/// How many cases a checker examined, and how many of them it could not decide.
struct Tally {
  std::uint64_t checked = 0;
  std::uint64_t undecided = 0;
  friend bool operator==(const Tally&, const Tally&) = default;
};
/// Indexed by invariant number.
using Tallies = std::array<Tally, static_cast<std::size_t>(history::Invariant::i15) + 1>;

/// What the clients of a cluster share. **Thread** one.
class ClusterWorld {
 public:
  explicit ClusterWorld(SimRig& cluster) : cluster_(&cluster) {}

  SimRig& cluster() noexcept { return *cluster_; }
  testkit::SimScheduler& scheduler() noexcept { return cluster_->scheduler(); }
  std::uint64_t steps() const { return cluster_->scheduler().steps(); }
  std::int64_t now_us() const { return cluster_->scheduler().now().ns / 1'000; }

  /// Makes the queue known under its name.
  void add(const Queue& queue);
  bool has_spread_queues() const noexcept { return has_spread_queues_; }
  QueueId id_of(const std::string& name) const { return queues_.at(name).id; }
  /// A handle to the queue through this peer; none if the peer is not running.
  std::optional<Queue> queue(std::size_t peer, const std::string& name, Milliseconds timeout);
  /// A handle to the queue through this node or client.
  Queue queue(const QueueService& service, const std::string& name, Milliseconds timeout) const;
  /// An active leader that is not paused.
  std::optional<std::size_t> serving() const;

  void record(history::Operation operation) { history_.operations.push_back(std::move(operation)); }
  void violation(std::string what) { violations_.push_back(std::move(what)); }
  /// Records a checker's findings.
  void report(history::Invariant invariant, const history::Findings& findings);
  const Tallies& tallies() const noexcept { return tallies_; }
  const history::History& history() const noexcept { return history_; }
  const std::vector<std::string>& violations() const noexcept { return violations_; }
  LateReceives& late_receives() noexcept { return late_receives_; }
  UnseenReceives& unseen_receives() noexcept { return unseen_receives_; }

  void meet(Sometimes situation) noexcept { ++met_[static_cast<std::size_t>(situation)]; }
  const Met& met() const noexcept { return met_; }

  /// Tells the clients to start no new operations.
  void end_work() noexcept { ending_ = true; }
  bool is_ending() const noexcept { return ending_; }

 private:
  static detail::QueueHandle handle_of(const Queue& queue);

  SimRig* cluster_;
  std::map<std::string, detail::QueueHandle> queues_;
  history::History history_;
  std::vector<std::string> violations_;
  LateReceives late_receives_;
  UnseenReceives unseen_receives_;
  Met met_{};
  Tallies tallies_{};
  bool ending_ = false;
  bool has_spread_queues_ = false;
};

/// The history record for one delivery of the receive `asked`.
history::Operation granted(history::Operation asked, const Delivery& delivery);

/// Whether the error means that the peer is unavailable or that the outcome is unknown.
bool is_of_failover(const Error& error) noexcept;
/// The error detail of injected corruption, which calls may report (S55). Any other corruption is a
/// violation.
inline constexpr const char* simulated_damage = "simulated";

class ClusterClient {
 public:
  /// Calls go through `remote`; if that is null, to the node of a peer.
  ClusterClient(ClusterWorld& world, std::uint32_t number, const Client* remote = nullptr);
  virtual ~ClusterClient() = default;
  ClusterClient(const ClusterClient&) = delete;
  ClusterClient& operator=(const ClusterClient&) = delete;

  void start() { rest(); }
  /// Whether it has no call in flight and will start none.
  bool has_ended() const noexcept { return ended_; }
  virtual std::string doing() const = 0;

 protected:
  virtual void begin() = 0;

  /// Schedules the next operation after a random delay.
  void rest();
  /// Calls `retry` soon. An embedded client moves to a random peer first, because its own may be dead.
  void retry_soon();
  virtual void retry() = 0;
  std::optional<Queue> queue(const std::string& name);
  /// Whether the last call crossed the network, where the library repeats it if its answer is lost.
  bool may_have_been_repeated() const;
  history::Operation operation(history::Kind kind, const std::string& queue);
  void record(history::Operation operation, history::Outcome outcome);

  ClusterWorld& world_;
  const std::uint32_t number_;

 private:
  /// Identifies its peer's current period as active leader; none if that peer is not the active leader, or if
  /// the shards have their own leaders.
  std::optional<std::uint64_t> leadership() const;

  const Client* remote_;
  std::optional<std::uint64_t> leadership_at_call_;
  std::size_t peer_;
  std::uint64_t operations_ = 0;
  bool ended_ = false;
};

/// Sends numbered bodies (plain, with deduplication ids, or as session requests) to "work", and in order to
/// its own group in "line".
class ClusterProducer final : public ClusterClient {
 public:
  ClusterProducer(ClusterWorld& world, std::uint32_t number, SessionId session, const Client* remote)
      : ClusterClient(world, number, remote), session_(session) {}

  std::uint64_t acknowledged() const noexcept { return acknowledged_; }
  std::string doing() const override;

 private:
  void begin() override;
  void retry() override;
  void answered(Result<std::vector<Result<Sent>>> sent);

  SessionId session_;
  std::uint64_t bodies_ = 0;
  std::uint64_t requests_ = 0;
  std::uint64_t acknowledged_ = 0;

  // What is being sent.
  std::vector<history::Operation> operations_;
  std::vector<Message> messages_;
  RequestId request_;
  /// Whether a retry cannot create a duplicate.
  bool is_safe_ = false;
  bool may_have_happened_ = false;
  /// The leader at the last attempt, and at the last one whose outcome is unknown.
  std::optional<std::size_t> sent_to_;
  std::optional<std::size_t> lost_at_;
};

/// Receives messages, then deletes, returns, extends, rejects or abandons each.
class ClusterConsumer final : public ClusterClient {
 public:
  using ClusterClient::ClusterClient;

  std::uint64_t deliveries() const noexcept { return deliveries_; }
  std::string doing() const override;

 private:
  struct Settled {
    Error error;
    bool already = false;
    Milliseconds granted{0};
  };

  void begin() override;
  void retry() override;
  void receive();
  void received(Result<std::vector<Delivery>> got);
  void settle_next();
  void settle();
  void settled(const Settled& result);
  template <class T>
  UniqueFunction<void(Result<std::vector<Result<T>>>)> answer();

  std::uint64_t deliveries_ = 0;
  std::uint64_t attempts_ = 0;
  std::string queue_;
  ReceiveOptions options_;
  /// When this receive was first tried.
  std::int64_t begun_us_ = 0;
  /// The current operation.
  history::Operation operation_;
  std::vector<Delivery> held_;
  bool may_have_happened_ = false;
};

}  // namespace peerq::test
