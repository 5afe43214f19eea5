#include "remote/client/own_node.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "call/batches.hpp"
#include "call/meters.hpp"
#include "remote/client/client.hpp"
#include "remote/server/requests.hpp"

namespace peerq::remote {

namespace {

thread_local const Client* completing_client = nullptr;

/// Marks the calling thread as completing the direct calls of a client. Scopes nest.
class DirectCompletion {
 public:
  explicit DirectCompletion(const Client& client) noexcept
      : outer_(std::exchange(completing_client, &client)) {}
  ~DirectCompletion() { completing_client = outer_; }
  DirectCompletion(const DirectCompletion&) = delete;
  DirectCompletion& operator=(const DirectCompletion&) = delete;

 private:
  const Client* const outer_;
};

bool are_sealed(const port::ReceiptSealer& sealer, QueueId queue, std::span<const engine::SettleItem> items,
                std::span<const std::uint32_t> epochs, std::span<const std::uint64_t> seals) {
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (sealer.seal_of({.queue = queue, .lease = items[i].lease, .epoch = epochs[i], .principal = {}}) !=
        seals[i])
      return false;
  }
  return true;
}

/// A client has no key, so it has accepted any receipt that is well-formed.
bool has_genuine_receipts(const port::ReceiptSealer& sealer, const node::Request& request) {
  if (const auto* settle = request.as<node::SettleRequest>())
    return are_sealed(sealer, settle->queue, settle->items, settle->epochs, settle->seals);
  const auto* transact = request.as<node::TransactRequest>();
  return transact == nullptr || std::ranges::all_of(transact->parts, [&sealer](const auto& part) {
           return are_sealed(sealer, part.queue, part.erases, part.epochs, part.seals);
         });
}

void seal_receipts(const port::ReceiptSealer& sealer, node::Request& request) {
  if (request.error.code != errc::ok) return;
  if (auto* receive = request.as<node::ReceiveRequest>()) {
    const auto& grants = receive->reply.grants;
    receive->seals.resize(grants.size());
    for (std::size_t i = 0; i < grants.size(); ++i) {
      receive->seals[i] = sealer.seal_of({.queue = grants[i].queue,
                                          .lease = grants[i].lease,
                                          .epoch = receive->epoch_of(i),
                                          .principal = {}});
    }
  } else if (auto* explain = request.as<node::QueryOf<node::ExplainMessage>>()) {
    seal_explanation(*explain, sealer, PrincipalId());
  }
}

}  // namespace

OwnNode::OwnNode(std::shared_ptr<Client> client, const HostedNode& hosted)
    : client_(std::move(client)),
      client_guard_(*client_->environment().guard),
      hosted_(hosted),
      service_(hosted.service->unguarded()),
      node_guard_(*service_.environment().guard),
      meter_(node::meter_of(service_.environment().meters.get(), PrincipalId())) {}

std::shared_ptr<OwnNode> OwnNode::make(std::shared_ptr<Client> client, const HostedNode& hosted) {
  auto made = std::make_shared<OwnNode>(std::move(client), hosted);
  const bool works = made->node_guard_.on_empty([weak = std::weak_ptr(made)] {
    if (const auto self = weak.lock()) self->on_node_failure();
  });
  return works ? made : nullptr;
}

bool OwnNode::completes_here(const Client& client) noexcept { return completing_client == &client; }

void OwnNode::expect(std::size_t count) noexcept {
  holds_.fetch_add(static_cast<std::uint32_t>(count));
  client_guard_.hold(static_cast<std::uint32_t>(count));
}

/// The request is used only inside the node's guard. If that has failed, `on_node_failure` may already have
/// given the request back to the client.
void OwnNode::submit(node::RequestPointer request) {
  node_guard_.run([&] {
    if (!request->holds_caller) {
      const node::DiskAvoidance avoidance(request->shard == memory_shard ||
                                          !service_.executor().runs_caller());
      return pass(std::move(request));
    }
    if (!node::SubmitBatch::is_open()) return pass(std::move(request));
    node::SubmitBatch own;  // The open batch ends only after the caller has waited for this request.
    pass(std::move(request));
    own.end();
  });
}

void OwnNode::submit_all(const CallBatch& batch) {
  node_guard_.run([&] {
    const node::DiskAvoidance avoidance;
    node::SubmitBatch together;
    for (const auto& [number, request] : batch.calls) pass(node::RequestPointer(request));
    together.end();
  });
}

void OwnNode::pass(node::RequestPointer&& request) {
  request->direct_caller = this;
  const SteadyTime arrived_at = request->arrived_at;
  node::start_metering(*request, meter_, arrived_at != SteadyTime() ? arrived_at : service_.clock().steady());
  if (has_genuine_receipts(*hosted_.sealer, *request)) return service_.submit(std::move(request));
  request->error = errc::invalid_receipt;
  node::Done refused{std::move(request)};
  node::complete(service_.executor(), refused);
}

bool OwnNode::call(const node::RequestPointer& send) {
  const node::DiskAvoidance avoidance;
  node::start_metering(*send, meter_, send->arrived_at);
  hosted_.service->call(send);
  send->meter = nullptr;
  if (send->error == errc::node_failed) send->error.code = errc::outcome_unknown;
  if (send->error != errc::closed) return true;
  send->stage = node::Stage::fresh;
  send->renew();
  send->error = {};
  send->done = node::Request::open;
  return false;
}

void OwnNode::cancel(node::Cancellation cancellation) {
  const node::DiskAvoidance avoidance;
  node_guard_.run([&] { service_.cancel(std::move(cancellation)); });
}

/// If the client has failed, its guard ends the requests once their holds are released.
void OwnNode::take_back(node::Done& finished) {
  const auto self = shared_from_this();
  const DirectCompletion completion(*client_);
  std::uint32_t count = 0;
  for (const node::RequestPointer& request : finished) {
    if (request->direct_caller != this) continue;
    request->meter = nullptr;  // The node has counted the request.
    seal_receipts(*hosted_.sealer, *request);
    ++count;
  }
  holds_.fetch_sub(count);
  client_guard_.run([&] { client_->on_direct_end(finished, *this); });
  std::erase_if(finished, [this](const node::RequestPointer& request) {
    return request == nullptr || request->direct_caller == this;
  });
  client_guard_.release(count);
}

/// Runs when no thread is inside the node any more, so that it neither uses nor returns the requests.
void OwnNode::on_node_failure() noexcept {
  const DirectCompletion completion(*client_);
  client_->on_node_failure(*this);
  client_guard_.release(holds_.exchange(0));
}

}  // namespace peerq::remote
