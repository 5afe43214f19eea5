#pragma once
// Lets a member find its cluster again if the other members were replaced while it was down.
//
// While this member cannot reach a majority of the voters that it knows, it searches in rounds. Each round
// resolves the *service addresses* (configured names at which any member may answer), and logs in at each of
// their DNS records. A current member answers the login with a welcome frame that lists all members, and
// `PeerLinks` then dials them. If the searching member has itself been replaced, it gets an *exclusion*
// instead: a welcome that says that it is no longer a member (see `PeerAuthenticator`).

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "remote/peer/peer_link.hpp"

namespace peerq::remote {

/// The search requires the cluster key. Call `close` before destroying this object. **Thread** any.
class MemberSearch final : public DialListener, public std::enable_shared_from_this<MemberSearch> {
 public:
  /// `transports` must support all of `addresses`.
  MemberSearch(PeerLinkConfig config, std::vector<std::string> addresses,
               std::vector<std::shared_ptr<port::Transport>> transports, PeerLink::Alarm alarm)
      : config_(std::move(config)),
        addresses_(std::move(addresses)),
        alarm_(std::move(alarm)),
        transports_(std::move(transports)) {}

  /// Begins a round if one is due, and dials the records that have been found. Returns the time at which to
  /// poll again. The owner must also poll whenever the connection of a `PeerLink` has ended.
  SteadyTime poll();
  /// Ends the search for good, and releases the transports.
  void close();

 private:
  struct Query {
    std::string address;
    std::string record;
    /// The connection is null until the record is dialled.
    std::shared_ptr<port::Connection> connection = nullptr;
    /// The peer that sent the greeting.
    PeerId peer = {};
  };
  /// The queries of a round, by link id.
  using Queries = std::map<std::uint64_t, Query>;
  /// An object that lives as long as one round. Its destruction tells the transports that they can stop
  /// resolving the round's addresses.
  struct Round {};

  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) override;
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
  /// The transports; empty after `close`. Only `poll` uses them. A transport's thread must never copy these
  /// pointers, because it could become the last owner and destroy its own transport.
  std::vector<std::shared_ptr<port::Transport>> transports_;
  std::shared_ptr<Round> round_;
  /// The start of the next round. It is `never` while this member reaches a majority.
  SteadyTime next_round_at_ = SteadyTime::never();
  /// How long the current round may take.
  Milliseconds round_time_{0};
  Queries queries_;
  std::uint64_t last_link_ = 0;
};

}  // namespace peerq::remote
