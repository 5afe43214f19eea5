#pragma once
// Keeps a cluster's founders from forming a second cluster when they start again with empty directories, as
// after a platform has rolled back to the first arguments (R44).
//
// Every member calls each founder (`KnownPeers::founders`) with which it has no connection, once a second and
// for as long as it runs. A call ends after the login of a rival (see `PeerAuthenticator`), which proves the
// cluster key and states the caller's address. A founder that is waiting to form a cluster then joins the
// caller's. One that has formed another cluster yields (R41). Any other server hangs up.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "peerq/port/executor.hpp"
#include "peerq/port/store.hpp"
#include "remote/peer/peer_link.hpp"

namespace peerq::remote {

/// Returns what a caller states as the user of its login. A recovered or restored copy of a cluster has the
/// same lineage as the original, whereas a newly formed cluster has another.
inline std::string lineage_of(const port::Identity& identity) {
  return std::to_string(identity.first_queue.value);
}

struct FounderCallsConfig {
  /// This peer's address.
  std::string address;
  std::string lineage;
  /// How many of the founders are already stored.
  std::size_t saved_count = 0;
  /// Stores the founders durably, and may block.
  std::function<Result<void>(const std::vector<std::string>&)> save;
};

/// The calls require the cluster key. Call `close` before destroying this object. **Thread** any.
class FounderCalls final : public DialListener, public std::enable_shared_from_this<FounderCalls> {
 public:
  FounderCalls(PeerLinkConfig link, FounderCallsConfig config,
               std::vector<std::shared_ptr<port::Transport>> transports, PeerLink::Alarm alarm)
      : link_(std::move(link)),
        config_(std::move(config)),
        alarm_(std::move(alarm)),
        transports_(std::move(transports)),
        saved_count_(config_.saved_count) {}

  /// Makes the calls that are due, and lets `executor` store new founders. Returns the time at which to poll
  /// again. The owner must also poll whenever the connection of a `PeerLink` has begun or ended.
  SteadyTime poll(port::Executor& executor);
  /// Ends the calls for good, and releases the transports.
  void close();

 private:
  struct Founder {
    std::string address;
    /// The id of the call in progress, or 0.
    std::uint64_t call = 0;
    /// It outlasts its call, because releasing it would cut an orderly close short.
    std::shared_ptr<port::Connection> connection = nullptr;
    std::uint64_t call_count = 0;
    /// When to call next, and when to give up the call in progress. `call_at` is `never` while a member at
    /// this address is connected.
    SteadyTime call_at = SteadyTime::never();
    SteadyTime give_up_at = {};
  };

  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) override;
  Error on_greeting(std::uint64_t link, const port::Greeting& greeting) override;
  void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) override;
  Error on_message(std::uint64_t link, port::ProtocolMessage& message) override;
  void on_end(std::uint64_t link, const Error& why) override;

  SteadyTime poll_founder(Founder& founder, const std::vector<port::Server>& members, SteadyTime now);
  void dial(Founder& founder, port::Transport& transport, PeerId expected, SteadyTime now);
  void save();

  const PeerLinkConfig link_;
  const FounderCallsConfig config_;
  const PeerLink::Alarm alarm_;

  std::mutex mutex_;
  /// Empty after `close`. Only `poll` uses them, so that no transport's thread becomes their last owner.
  std::vector<std::shared_ptr<port::Transport>> transports_;
  /// In the order of `KnownPeers::founders`.
  std::vector<Founder> founders_;
  std::uint64_t last_call_ = 0;
  std::size_t saved_count_;
  /// The earliest time of the next save. It is `never` while one is running.
  SteadyTime save_at_;
  bool has_save_failed_ = false;
};

}  // namespace peerq::remote
