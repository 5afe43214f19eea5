#pragma once
// A scripted run in which a partitioned leader loses the catalog before the data shard, while a user
// pipelines sends to it. The older sends are then in its log, and the newer ones can only be forwarded.
// Random faults hardly reach this: both shards usually step down together, and a client that knows another
// peer leaves.
//
// The sends must be stored in call order (S61). All must also succeed, since the partition ends long before
// their timeout: the next leader keeps the order by dropping a send that was overtaken.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "harness/history/sends.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_watch.hpp"
#include "harness/sim/rig.hpp"

namespace peerq::test {

/// Determined by its seed. **Thread** one.
class SendOrderDrill {
 public:
  SendOrderDrill(std::uint64_t seed, std::size_t peers);
  ~SendOrderDrill();
  SendOrderDrill(const SendOrderDrill&) = delete;
  SendOrderDrill& operator=(const SendOrderDrill&) = delete;

  /// Returns the violations. Failing to reach the situation is one.
  std::vector<std::string> run();

 private:
  void set_up();
  std::size_t await_leader();
  void start_sends(std::size_t peer);
  bool depose(std::size_t leader, Milliseconds head_start);
  void await_answers();
  void check_queue();

  SimRig cluster_;
  ClusterWorld world_;
  ClusterWatch watch_;
  std::optional<Client> client_;
  /// Of all sends, in call order.
  std::vector<history::Outcome> outcomes_;
  std::size_t answers_ = 0;
};

}  // namespace peerq::test
