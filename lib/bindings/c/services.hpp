#pragma once
// The handles of an open service and of its queues and topics.

#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "bindings/c/handles.hpp"
#include "bindings/c/log.hpp"
#include "consumer/loop_worker.hpp"
#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/topic.hpp"

namespace peerq::c {

class CallState;
using SharedWorker = std::shared_ptr<detail::LoopWorker>;

/// How long an interruptible call waits for a worker's flush. It stays below what a user notices after
/// Ctrl-C.
inline constexpr Milliseconds brief_wait{100};

/// The loops of one service are one worker if these are equal.
struct WorkerKey {
  QueueId queue;
  detail::WorkerOptions options;

  friend bool operator==(const WorkerKey&, const WorkerKey&) = default;
};

using NodeOrClient = std::variant<std::shared_ptr<Node>, std::shared_ptr<Client>>;

/// A node or client, shared by all handles that came from it; the last one closes it. Closing waits for the
/// library's threads, so no completion handler may own it. **Thread** any.
class OpenService {
 public:
  template <class Service>
  OpenService(const std::shared_ptr<Service>& service, std::unique_ptr<ServiceLog> log)
      : node_or_client_(service), queues_(service), log_(std::move(log)) {}
  ~OpenService();
  OpenService(const OpenService&) = delete;
  OpenService& operator=(const OpenService&) = delete;

  QueueService& queues() const noexcept { return *queues_; }
  /// For the calls that `QueueService` lacks.
  const NodeOrClient& node_or_client() const noexcept { return node_or_client_; }
  /// Returns when the service is closed, even if another thread began that. The default is that of
  /// `QueueService::close`.
  Result<void> close(Milliseconds timeout = std::chrono::seconds(10));
  /// Notes a call that the node or client does not wait for, so that `close` does: a backup, or a receive or
  /// settlement, which uses a consumer's handle.
  void add_awaited_call(const std::shared_ptr<CallState>& call);
  /// Returns one that `release_ahead` and `close` find.
  SharedWorker worker_of(const Queue& queue, const WorkerKey& key);
  /// Releases the messages of `queue` that were received ahead, and waits up to `patience` for that. Call it
  /// before an operation that would otherwise miss them.
  void release_ahead(const Queue& queue, Milliseconds patience);
  /// Like `release_ahead`, but does not block. `receive` runs once, on any thread, when the releases have
  /// ended or after `brief_wait`. It must not own the service. `spared` keeps its messages.
  void release_ahead_then(const Queue& queue, Task receive, const detail::LoopWorker* spared = nullptr);
  /// Only starts those releases. Returns the workers that have one in flight.
  std::vector<SharedWorker> start_releases(const Queue& queue, const detail::LoopWorker* spared = nullptr);

 private:
  std::vector<SharedWorker> workers_of(std::optional<QueueId> queue);
  bool await_calls(std::chrono::steady_clock::time_point deadline);

  const NodeOrClient node_or_client_;
  const std::shared_ptr<QueueService> queues_;
  /// Null once the service is closed. Guarded by `closing_`.
  std::unique_ptr<ServiceLog> log_;
  std::mutex closing_;
  std::mutex awaited_calls_mutex_;
  std::vector<std::weak_ptr<CallState>> awaited_calls_;
  std::mutex workers_mutex_;
  std::vector<std::pair<WorkerKey, std::weak_ptr<detail::LoopWorker>>> workers_;
};

using SharedService = std::shared_ptr<OpenService>;

struct ServiceHandle : HandleOf<peerq_service, Tag::service> {
  SharedService service;
};

inline const SharedService& service_of(const peerq_service* service) {
  return use_handle<ServiceHandle>(service, "service").service;
}

struct QueueHandle : HandleOf<peerq_queue, Tag::queue> {
  QueueHandle(SharedService of, const Queue& opened);

  const SharedService service;
  const Queue queue;
  /// For receives with `keep_alive`.
  const std::shared_ptr<detail::LeaseKeeper> keeper;
};

struct TopicHandle : HandleOf<peerq_topic, Tag::topic> {
  TopicHandle(SharedService of, Topic opened) : service(std::move(of)), topic(std::move(opened)) {}

  const SharedService service;
  const Topic topic;
};

/// Returns the queue once the messages that consumers have received ahead are back in it.
const Queue& with_nothing_ahead(const peerq_queue* queue);

}  // namespace peerq::c
