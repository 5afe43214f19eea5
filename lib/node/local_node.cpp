#include "node/local_node.hpp"

#include "node/recovery.hpp"
#include "node/step_loop.hpp"

namespace peerq::node {

LocalNode::LocalNode(NodeResources resources, std::vector<ShardParts> shards, ReopenShard reopen)
    : Service(resources),
      components_(
          std::make_unique<Components>(*this, std::move(resources), std::move(shards), std::move(reopen))),
      loop_(std::make_unique<StepLoop>(*components_)) {}

LocalNode::~LocalNode() = default;

void LocalNode::set_forwarder(std::weak_ptr<Forwarder> forwarder) {
  components_->strand.forward_queue().connect(std::move(forwarder));
}

Result<void> LocalNode::recover() {
  if (auto recovered = recover_shards(components_->services, components_->shards); !recovered)
    return recovered;
  loop_->start();
  observer().event(NodeEvent::opened, "", 1);
  return {};
}

void LocalNode::step(bool executor_stopped) { loop_->step(executor_stopped); }

void LocalNode::submit(RequestPointer request) { components_->strand.post(std::move(request)); }

void LocalNode::call(const RequestPointer& request) { components_->strand.call(request); }

void LocalNode::await_word(std::atomic<std::uint32_t>& word) { components_->strand.await_word(word); }

void LocalNode::cancel(Cancellation cancellation) {
  components_->strand.post(Task([this, cancellation = std::move(cancellation)]() mutable {
    components_->router.cancel(std::move(cancellation));
  }));
}

Result<void> LocalNode::close(SteadyTime deadline) {
  components_->context.closing.store(true, std::memory_order_relaxed);
  return quiet(deadline) ? components_->shutdown.result() : errc::timeout;
}

void LocalNode::abandon() {
  components_->shutdown.request_abandon();
  components_->context.closing.store(true, std::memory_order_relaxed);
  components_->strand.poke();
}

bool LocalNode::quiet(SteadyTime deadline) { return components_->strand.await_closed(deadline); }

void LocalNode::shut() { components_->strand.stop(); }

std::shared_ptr<const port::Permissions> LocalNode::permissions() const {
  return components_->access.snapshot();
}

void LocalNode::confirm_clock() {
  components_->strand.post(Task([this] { loop_->confirm_clock(); }));
}

void LocalNode::report_damage(ShardId shard, Error damage) {
  components_->strand.post(
      Task([this, shard, damage = std::move(damage)] { components_->shards[shard].stop(damage); }));
}

void LocalNode::heard(PeerId from, std::vector<port::PeerWord>&& words) {
  components_->strand.post(
      Task([this, from, words = std::move(words)]() mutable { components_->cluster.receive(from, words); }));
}

bool LocalNode::serves_queues() const noexcept { return components_->sequencer.is_active_leader(); }

port::Store& LocalNode::store() const noexcept { return *components_->context.store; }

}  // namespace peerq::node
