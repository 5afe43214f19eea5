#include "harness/sim/cluster_duties.hpp"

namespace peerq::test {

namespace {

/// A non-owning handle to a node that may crash meanwhile. Destroying it does not close the node.
class BorrowedNode {
 public:
  explicit BorrowedNode(const Node& node) : node_(detail::Access::node(detail::Access::state(node))) {}
  ~BorrowedNode() { detail::Access::detach(node_); }
  BorrowedNode(const BorrowedNode&) = delete;
  BorrowedNode& operator=(const BorrowedNode&) = delete;
  Node& operator*() noexcept { return node_; }

 private:
  Node node_;
};

}  // namespace

Error at_leader(ClusterWorld& world, const std::function<void(Node&)>& what) {
  const auto leader = world.cluster().leader(500ms);
  if (!leader) return errc::no_quorum;
  BorrowedNode node(world.cluster().node(*leader));
  try {
    what(*node);
    return {};
  } catch (const BadResult& bad) {
    return bad.error();
  }
}

}  // namespace peerq::test
