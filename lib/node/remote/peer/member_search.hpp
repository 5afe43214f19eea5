#pragma once
// Finds the cluster again for a member whose peers were replaced while it was down.
//
// While the member reaches no majority of the voters that it knows, it logs in at every record of its
// service addresses, in rounds. The welcome of any current member lists the others, which `PeerLinks` then
// dials. A member that has itself been replaced gets an exclusion instead (`PeerAuthenticator`).

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "remote/peer/peer_link.hpp"

namespace peerq::remote {

/// Requires the cluster key. `close` must be called before it is destroyed. **Thread** any.
class MemberSearch final : public DialListener, public std::enable_shared_from_this<MemberSearch> {
 public:
  /// `transports` must support all of `addresses`.
  MemberSearch(PeerLinkConfig config, std::vector<std::string> addresses,
               std::vector<std::shared_ptr<port::Transport>> transports, PeerLink::Alarm alarm)
      : config_(std::move(config)),
        addresses_(std::move(addresses)),
        alarm_(std::move(alarm)),
        transports_(std::move(transports)) {}

  /// Begins a round if one is due, and dials the records that have been found. Returns the time of the next
  /// call. It must also be called whenever a link has ended.
  SteadyTime poll();
  /// Ends the search for good, and releases the transports.
  void close();

 private:
  struct Query {
    std::string address;
    std::string record;
    /// Null until it is dialled.
    std::shared_ptr<port::Connection> connection = nullptr;
    /// Who has sent the greeting.
    PeerId peer = {};
  };
  /// By link id.
  using Queries = std::map<std::uint64_t, Query>;
  /// Its expiry tells the transports that the names of this round need not be resolved any more.
  struct Round {};

  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) override;
  void send_on(std::uint64_t link, const port::ProtocolMessage& message) override;
  Error on_greeting(std::uint64_t link, const port::Greeting& greeting) override;
  void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) override;
  Error on_message(std::uint64_t link, port::ProtocolMessage& message) override;
  void on_end(std::uint64_t link, const Error& why) override;

  void begin_round(SteadyTime now);
  void add_queries(const std::string& address, std::vector<std::string> records);
  void dial(std::uint64_t link, Query& query);
  Query take(std::uint64_t link);

  const PeerLinkConfig config_;
  const std::vector<std::string> addresses_;
  const PeerLink::Alarm alarm_;

  std::mutex mutex_;
  /// Empty after `close`. Only `poll` uses them, because a transport's thread must not become an owner.
  std::vector<std::shared_ptr<port::Transport>> transports_;
  std::shared_ptr<Round> round_;
  /// Never while the member reaches a majority.
  SteadyTime next_round_at_ = SteadyTime::never();
  /// How long the current round may take.
  Milliseconds round_time_{0};
  Queries queries_;
  std::uint64_t last_link_ = 0;
};

}  // namespace peerq::remote
