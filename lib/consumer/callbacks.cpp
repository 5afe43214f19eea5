#include "consumer/callbacks.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <mutex>
#include <new>
#include <system_error>
#include <utility>
#include <vector>

#include "api/thread_registry.hpp"
#include "call/completion.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail {

namespace {

thread_local const UserCode* innermost_user_code = nullptr;

/// Which consumers' user code waits for which consumers, in the whole process. It never has a cycle.
struct WaitGraph {
  struct Edge {
    ConsumerKey from;
    ConsumerKey to;
    const ConsumerWait* wait;
  };

  bool reaches(ConsumerKey from, ConsumerKey to) const {
    const auto leads_there = [&](const Edge& edge) { return edge.from == from && reaches(edge.to, to); };
    return from == to || std::any_of(edges.begin(), edges.end(), leads_there);
  }

  std::mutex mutex;
  std::vector<Edge> edges;
};

/// Never destroyed, because static consumers use it while the process exits. It is not on the heap, because
/// a consumer's destructor may be the first to use it.
WaitGraph& wait_graph() noexcept {
  alignas(WaitGraph) static std::array<std::byte, sizeof(WaitGraph)> storage;
  static auto* const graph = new (storage.data()) WaitGraph;
  return *graph;
}

}  // namespace

void run_on_callback_lane(NodeState& node, Task task) {
  auto request = std::make_shared<node::Notification>();
  request->on_done = [task = std::move(task)](node::Request&) mutable { task(); };
  node::Done finished{std::move(request)};
  node::complete(node.core().executor(), finished);
}

void request_stop_in_background(NodeState& node, ConsumerKey consumer, const std::stop_source& source,
                                const sigset_t& mask, bool may_start_thread) {
  auto request = [consumer, mask, copy = std::stop_source(source)]() mutable {
    const port::SignalMask unblocked(mask);
    const UserCode scope(consumer, UserCode::Kind::other);
    copy.request_stop();
  };
  const bool has_lane = !node.has_failed();
  try {
    if (may_start_thread || !has_lane) {
      ThreadRegistry& threads = *node.consumer_threads();
      threads.join(&node, {});  // frees the stacks of earlier such threads
      return threads.start(&node, "peerq-stop", request);
    }
  } catch (const std::system_error&) {
    // No thread is available: fall back to the lane, or to this thread.
  }
  if (!has_lane) return request();
  node.core().executor().post(port::Lane::helper, std::move(request));
}

std::uint64_t number_of_this_thread() noexcept {
  static std::atomic<std::uint64_t> last{0};
  thread_local const std::uint64_t number = ++last;
  return number;
}

UserCode::UserCode(ConsumerKey consumer, Kind kind) noexcept
    : consumer_(consumer), kind_(kind), outer_(std::exchange(innermost_user_code, this)) {}

UserCode::~UserCode() { innermost_user_code = outer_; }

std::size_t UserCode::count(ConsumerKey consumer, Kind kind) noexcept {
  std::size_t found = 0;
  for (const UserCode* code = innermost_user_code; code != nullptr; code = code->outer_) {
    if (code->consumer_ == consumer && code->kind_ == kind) ++found;
  }
  return found;
}

ConsumerWait::ConsumerWait(ConsumerKey target) {
  if (innermost_user_code == nullptr) return;
  WaitGraph& graph = wait_graph();
  const std::lock_guard lock(graph.mutex);
  for (const UserCode* code = innermost_user_code; code != nullptr; code = code->outer_) {
    is_circular_ = is_circular_ || graph.reaches(target, code->consumer_);
  }
  if (is_circular_) return;
  is_registered_ = true;
  try {
    for (const UserCode* code = innermost_user_code; code != nullptr; code = code->outer_)
      graph.edges.push_back({code->consumer_, target, this});
  } catch (const std::bad_alloc&) {
    is_circular_ = true;  // a wait that others cannot see must not block
  }
}

ConsumerWait::~ConsumerWait() {
  if (!is_registered_) return;
  WaitGraph& graph = wait_graph();
  const std::lock_guard lock(graph.mutex);
  std::erase_if(graph.edges, [this](const WaitGraph::Edge& edge) { return edge.wait == this; });
}

}  // namespace peerq::detail
