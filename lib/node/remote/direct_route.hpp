#pragma once
// When the client and the server of a connection are in the same process, a direct route passes calls and
// answers between them without encoding them as frames.
//
// The connection stays open beside the route. It carries the login, cancellations, and the server's refusals
// of invalid calls. If the connection ends, the client resends its calls as usual.
//
// The server builds its own request from each call, and shares only the immutable messages with the client's
// request. The client can therefore give up a call while the node is still working on it.
//
// A client's thread only hands its calls to the node. If it executed them itself, it could block on the disk
// beyond a call's timeout. When a thread of the node finishes a request, that same thread completes the
// client's call.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "node/call/request.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::remote {

class CallHandler;

/// A batch of calls or of answers. Calls and answers are large objects, so each item is built only when it is
/// needed.
template <class Item>
struct LazyBatch {
  std::size_t size = 0;
  /// Builds the item with the given index. Call it once for each index, in order. The views in an item are
  /// valid until `make` is called again.
  std::function<Item(std::size_t)> make;
};

/// The client's end of a route.
/// **Thread** any thread that holds no lock and is not on a strand; calls may overlap.
class DirectListener {
 public:
  virtual ~DirectListener() = default;
  virtual void on_direct_answers(std::uint64_t link, LazyBatch<port::Answer>& answers) = 0;
  /// Called when the server has unpaused the route, or has handled the last cancellation in flight. The
  /// client may submit calls again, unless `DirectRoute::is_paused` is still true.
  virtual void on_direct_resume() = 0;
};

/// **Ownership** the client and the server both hold the route, and the route keeps neither of them alive.
/// **Thread** any, except where noted.
class DirectRoute {
 public:
  /// `link` is the client's id of the connection.
  DirectRoute(std::weak_ptr<DirectListener> client, std::uint64_t link) noexcept
      : client_(std::move(client)), link_(link) {}

  // The client calls these methods.

  /// Passes the calls to the server, or drops them if the connection is closing or has ended. If the node has
  /// failed, the answers are delivered before this method returns.
  /// **Thread** one at a time; the calling thread must hold no lock.
  void submit(const LazyBatch<port::Call>& calls, SteadyTime now);
  /// Records that the client is about to send `count` cancellations on the connection. Call it before sending
  /// them. The route is paused until the server has handled them all.
  void begin_cancels(std::size_t count) noexcept { cancels_in_flight_.fetch_add(count); }
  /// Returns whether the client must hold its next calls back, either because the server has too many open
  /// calls, or because the next calls would overtake a cancellation that is still on the connection.
  bool is_paused() const noexcept { return is_paused_.load() || cancels_in_flight_.load() != 0; }
  /// Returns whether the calling thread is inside this route's `answer` method. If so, the thread must not
  /// wait for the node to close, because the node needs this thread in order to close.
  bool is_answering_here() const noexcept;

  // The server calls these methods.

  /// Sets the server's end of the route. Call it before the client uses the route.
  void set_server(std::weak_ptr<CallHandler> server) noexcept { server_ = std::move(server); }
  void answer(LazyBatch<port::Answer> answers) const;
  /// Pauses or unpauses the route. After unpausing it, the server must call `report_resume`.
  void set_paused(bool is_paused) noexcept { is_paused_.store(is_paused); }
  void report_resume() const;
  /// Records that the server has handled one cancellation, and notifies the client if no other cancellation
  /// is in flight.
  /// **Thread** any thread that holds no lock.
  void end_cancel();

 private:
  const std::weak_ptr<DirectListener> client_;
  const std::uint64_t link_;
  std::weak_ptr<CallHandler> server_;
  std::atomic<bool> is_paused_{false};
  /// The number of cancellations that the client has sent and the server has not handled yet.
  std::atomic<std::size_t> cancels_in_flight_{0};
  /// The requests that the server has admitted during the current `submit`. The vector is empty at other
  /// times, and is a field only so that its memory is reused.
  std::vector<node::RequestPointer> admitted_;
};

}  // namespace peerq::remote
