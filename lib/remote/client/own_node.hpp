#pragma once
// While a process is the host of a shared directory, its client passes each request straight to the node.
// Such a call is *direct*. The node works on the caller's own request, and enforces its deadline.
//
// A blocking caller runs the shard's step, but never the commit, so its call ends by its timeout even if a
// sync hangs. An asynchronous caller runs only the steps of the memory shard, which read no disk.
//
// The node returns a finished request to the client instead of completing it. If the node has closed or
// failed, the client repeats the call at the next host, under the same sequence number or attempt id. It
// sends no call there until the node has returned all direct calls, so the calls keep their order (S61).

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "call/completion.hpp"
#include "remote/client/client_config.hpp"

namespace peerq::remote {

struct CallBatch;
class Client;

/// Submits a client's requests to the node in its process, and does the little that a server would: it counts
/// them, and seals and checks their receipts, so that these work in every process.
/// **Ownership** it keeps the client alive, and the client keeps it until the node has returned all requests.
/// **Thread** any thread that is inside the client's guard and holds no lock, except where noted.
class OwnNode final : public node::DirectCaller, public std::enable_shared_from_this<OwnNode> {
 public:
  /// Returns null if an exception has stopped the node. The caller may hold the client's lock.
  static std::shared_ptr<OwnNode> make(std::shared_ptr<Client> client, const HostedNode& hosted);
  /// Only for `make`.
  OwnNode(std::shared_ptr<Client> client, const HostedNode& hosted);

  bool is(const HostedNode& hosted) const noexcept { return hosted.service == hosted_.service; }
  /// Whether all announced requests have come back.
  bool is_idle() const noexcept { return holds_ == 0; }
  /// Announces requests that are about to be submitted. The caller must hold the client's lock.
  void expect(std::size_t count) noexcept;
  void submit(node::RequestPointer request);
  /// Submits requests of any callers, and so runs no step that may read the disk.
  void submit_all(const CallBatch& batch);
  /// Makes a blocking send to a `memory` queue, which needs no announcement: the node completes it as it does
  /// for its own callers. Returns false if the node has closed, and the request must be submitted elsewhere.
  bool call(const node::RequestPointer& send);
  void cancel(node::Cancellation cancellation);
  void take_back(node::Done& finished) override;

  /// Returns whether the calling thread is completing a direct call of `client`. The node may need that
  /// thread in order to close. **Thread** any.
  static bool completes_here(const Client& client) noexcept;

 private:
  void pass(node::RequestPointer&& request);
  void on_node_failure() noexcept;

  const std::shared_ptr<Client> client_;
  node::ExceptionGuard& client_guard_;
  const HostedNode hosted_;
  /// The node's guard does not track the requests, because they are in the list of the client's guard.
  node::Service& service_;
  node::ExceptionGuard& node_guard_;
  node::UserMeter* const meter_;
  /// The number of requests that were announced and have not come back. Each has a hold on `client_guard_`.
  std::atomic<std::uint32_t> holds_{0};
};

}  // namespace peerq::remote
