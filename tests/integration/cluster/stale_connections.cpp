// After a partition, new connections work at once, while the old ones wait for TCP's next retransmission.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "integration/support/clustered.hpp"
#include "peerq/port/transport.hpp"
#include "support/net/forwarding.hpp"

namespace peerq::test {
namespace {

class StallingTransport final : public ForwardingTransport {
 public:
  using ForwardingTransport::ForwardingTransport;

  /// The connections that were dialled so far receive nothing from now on.
  void stall_connections() { ++*stalls_; }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    return ForwardingTransport::dial(address, options,
                                     std::make_shared<Receiver>(std::move(handler), stalls_));
  }

 private:
  using StallCount = std::shared_ptr<std::atomic<int>>;

  class Receiver final : public ForwardingHandler {
   public:
    Receiver(std::shared_ptr<port::ConnectionHandler> real, StallCount stalls)
        : ForwardingHandler(std::move(real)), stalls_(std::move(stalls)), stalls_at_dial_(*stalls_) {}

    void on_frame(SharedBytes frame) override {
      if (*stalls_ == stalls_at_dial_) ForwardingHandler::on_frame(std::move(frame));
    }
    void on_partial_frame() override {
      if (*stalls_ == stalls_at_dial_) ForwardingHandler::on_partial_frame();
    }

   private:
    const StallCount stalls_;
    const int stalls_at_dial_;
  };

  const StallCount stalls_ = std::make_shared<std::atomic<int>>(0);
};

}  // namespace

TEST_CASE("a peer replaces its stalled connection to the leader, although the leader has not changed") {
  OpenedCluster cluster(4, 3, "inproc");
  REQUIRE(cluster.node(0).add_peer(cluster.address(3), {.votes = false}));
  NodeOptions options = cluster.options(3);
  auto& transports = options.cluster.value().transports;
  const auto stalling = std::make_shared<StallingTransport>(transports.front());
  transports = {stalling};
  REQUIRE(cluster.open(3, options));
  const Queue orders = cluster.node(3).create_queue("orders").value();
  REQUIRE(orders.send("before"));

  stalling->stall_connections();
  // The timeout is shorter than the silence after which any client gives its server up.
  REQUIRE(orders.send("after", {.timeout = std::chrono::seconds(12)}));
  CHECK(orders.statistics().value().ready == 2);
}

}  // namespace peerq::test
