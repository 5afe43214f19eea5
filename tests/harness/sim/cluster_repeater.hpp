#pragma once
// Sends repeatedly with a few deduplication ids to a queue without consumers. The final contents show how
// many messages each id produced (I7).

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "harness/history/sends.hpp"
#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

class ClusterRepeater final : public ClusterClient {
 public:
  /// The queue that it sends to.
  static constexpr const char* target = "once";

  using ClusterClient::ClusterClient;

  std::string doing() const override;
  /// After its work has ended: compares the answers with the queue at the leader `peer`.
  void check(std::size_t peer, const history::DeduplicationWindow& window);

 private:
  void begin() override;
  void retry() override;
  void answered(const Result<Sent>& sent);

  std::vector<history::KeyedSend> sends_;
  /// By message, the leader when it was first acknowledged.
  std::map<std::string, std::optional<std::size_t>> accepted_by_;
};

}  // namespace peerq::test
