// After a partition, new connections work at once, while the old ones wait for TCP's next retransmission.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "integration/support/clustered.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::test {
namespace {

class StallingTransport final : public port::Transport {
 public:
  explicit StallingTransport(std::shared_ptr<port::Transport> real) : real_(std::move(real)) {}

  /// The connections that were dialled so far receive nothing from now on.
  void stall_connections() { ++*stalls_; }

  bool has_scheme(std::string_view scheme) const noexcept override { return real_->has_scheme(scheme); }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return real_->listen(address, options, std::move(acceptor));
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    return real_->dial(address, options, std::make_shared<Receiver>(std::move(handler), stalls_));
  }

 private:
  using StallCount = std::shared_ptr<std::atomic<int>>;

  class Receiver final : public port::ConnectionHandler {
   public:
    Receiver(std::shared_ptr<port::ConnectionHandler> real, StallCount stalls)
        : real_(std::move(real)), stalls_(std::move(stalls)), stalls_at_dial_(*stalls_) {}

    void on_open() override { real_->on_open(); }
    void on_frame(SharedBytes frame) override {
      if (*stalls_ == stalls_at_dial_) real_->on_frame(std::move(frame));
    }
    void on_writable() override { real_->on_writable(); }
    void on_end(const Error& why) override { real_->on_end(why); }

   private:
    const std::shared_ptr<port::ConnectionHandler> real_;
    const StallCount stalls_;
    const int stalls_at_dial_;
  };

  const std::shared_ptr<port::Transport> real_;
  const StallCount stalls_ = std::make_shared<std::atomic<int>>(0);
};

}  // namespace

TEST_CASE("a peer replaces its stalled connection to the leader, although the leader has not changed") {
  Clustered cluster(4, 3, "inproc");
  cluster.open();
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
