#pragma once
// Sends again and again under a few deduplication ids, to a queue from which nobody takes anything: what is
// there in the end tells how many messages came of each id (I7).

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
  /// Where it sends to.
  static constexpr const char* target = "once";

  using ClusterClient::ClusterClient;

  std::string doing() const override;
  /// When its work has ended: compares what it was told with what is in the queue, as `peer` has it, which
  /// leads.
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
