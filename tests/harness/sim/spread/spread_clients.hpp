#pragma once
// The clients that only a simulated cluster with spread queues has. The others are in cluster_clients.hpp.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

/// Sends batches to "work" that are split over its parts, and never repeats one. The history records each
/// message as its own result says, so a message that was stored although it failed is a violation (I22).
class BatchProducer final : public ClusterClient {
 public:
  using ClusterClient::ClusterClient;

  std::string doing() const override;

 private:
  void begin() override;
  void retry() override;
  void answered(const Result<std::vector<Result<Sent>>>& sent);

  std::uint64_t bodies_ = 0;
  std::vector<history::Operation> sends_;
  std::vector<Message> messages_;
};

/// Ends sessions and deletes queues, and later uses them through any peer, whose copy of the root may be
/// stale. Neither may come back (I21). Its calls block.
class LateCaller {
 public:
  LateCaller(ClusterWorld& world, std::uint32_t number) : world_(world), number_(number) {}

  /// Takes one step through a random peer, if that is running.
  void act(const std::vector<std::size_t>& peers);

 private:
  /// A send to "work" in a session that has been closed.
  struct EndedRequest {
    RequestId request;
    history::BodyTag body;
    MessageId message;
  };

  void send_and_close(std::size_t peer);
  void repeat_send(std::size_t peer);
  void create_and_delete(std::size_t peer);
  void send_to_deleted(std::size_t peer);
  /// Returns whether the call succeeded. An error that no fault explains is a violation.
  bool succeeded(const char* call, const Error& error);

  ClusterWorld& world_;
  const std::uint32_t number_;
  std::uint64_t calls_ = 0;
  std::vector<EndedRequest> ended_;
  std::vector<std::string> deleted_;
};

}  // namespace peerq::test
