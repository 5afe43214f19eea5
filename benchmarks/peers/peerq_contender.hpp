#pragma once
// peerq as a contender, used only through its public API.

#include <string>
#include <utility>
#include <vector>

#include "benchmarks/peers/contender.hpp"
#include "benchmarks/support/load.hpp"
#include "peerq/queue.hpp"

namespace peerq::bench::peers {

/// Drives a queue of a node or client that someone else keeps open.
class PeerqContender : public Contender {
 public:
  /// `vary`, if set, chooses the options of each message of `produce`.
  explicit PeerqContender(Queue queue, VaryMessage vary = {})
      : queue_(std::move(queue)), vary_(std::move(vary)) {}

  std::string version() override;
  void send(std::string_view body) override;
  void produce(Traffic& traffic) override;
  void consume(Traffic& traffic) override;
  std::uint64_t depth() override;
  void purge() override;

 private:
  Queue queue_;
  VaryMessage vary_;
};

/// The main function of a server process, which serves the current directory until it is killed. The
/// arguments are its own address and, for a peer, the addresses of all peers.
int run_peerq_server(const std::vector<std::string>& arguments);

}  // namespace peerq::bench::peers
