#pragma once
// Reuses the request objects of sends, receives and settlements, together with the memory of their lists.
//
// Creating a request takes several allocations, and the object is too large for the allocator's thread cache.
// Destroying requests is costly too: the log writer's thread would free hundreds of asynchronous requests at
// a time, and would contend for the allocator arena of the thread that created them.
//
// The pool keeps a request only if the request has no other owner. The pool cannot detect weak pointers, so
// it must not be given a request if someone could still lock a weak pointer to it.

#include <array>
#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "call/request.hpp"

namespace peerq::node {

/// The template parameter `R` of the methods is `SendRequest`, `ReceiveRequest` or `SettleRequest`. No method
/// waits for a lock, so a forked child process cannot deadlock in the pool. **Thread** any.
class RequestPool {
 public:
  /// The most requests that one stack can hold. The pool has two stacks for each kind of request.
  static constexpr std::size_t returned_max = 512;
  /// `put` does not keep a send with more payload bytes than this, because a send in the pool holds on to its
  /// payload until it is reused.
  static constexpr std::size_t payload_bytes_max = 2048;
  /// A list that takes more memory than this is freed when its request is reset.
  static constexpr std::size_t list_bytes_max = 1024;

  /// Returns a request in its initial state, except that its lists may already have capacity.
  template <class R>
  std::shared_ptr<R> take_detached() {
    RequestPointer used = take_used(std::get<static_cast<std::size_t>(R::own_kind)>(stocks_));
    if (used == nullptr) return std::make_shared<R>();
    return std::static_pointer_cast<R>(std::move(used));
  }
  /// Like `take_detached`, but for an asynchronous call. Sets `Request::pool`, so that `complete` passes the
  /// request to `put`.
  template <class R>
  std::shared_ptr<R> take() {
    auto request = take_detached<R>();
    request->pool = this;
    return request;
  }

  /// Takes back a completed request whose `Request::pool` is this pool. If the pool keeps the request, the
  /// pointer is null afterwards.
  void put(RequestPointer& request) noexcept;
  /// Like `put`, but for the thread that got the request from `take_detached`. Resets the request at once.
  void give_back(RequestPointer& request) noexcept;
  /// Takes back the requests that a server has finished with, and empties `requests`. A server cannot use
  /// `put`, which is called right after `on_done`, because the server still needs the request then. The pool
  /// keeps only settlements and single-message sends. It resets them at once, because each could otherwise
  /// keep its connection and a whole read buffer alive.
  void recycle(std::vector<RequestPointer>& requests);

 private:
  /// A stack of requests. They are linked through `Mail::request`, so that a push needs no allocation.
  /// Different threads use different stacks, so each stack has its own cache line.
  struct alignas(64) Stack {
    ~Stack();
    bool try_lock() noexcept;
    void unlock() noexcept;
    /// Moves the request onto the stack. Does nothing if the stack is full.
    void push(RequestPointer& request) noexcept;
    RequestPointer pop() noexcept;

    /// Guards the other fields.
    std::atomic<bool> is_locked{false};
    RequestPointer top;
    /// The number of requests on the stack, which is at most `returned_max`.
    std::size_t size = 0;
  };
  /// The pooled requests of one kind. The threads that complete requests push them onto `returned`. Callers
  /// take requests from `spare`, and swap the two stacks when `spare` is empty.
  struct Stock {
    Stack returned;
    Stack spare;
  };

  Stock& stock_of(Kind kind) noexcept;
  static RequestPointer take_used(Stock& stock) noexcept;

  /// The stock of each kind of request, indexed by `Kind`.
  std::array<Stock, 3> stocks_;
};

/// Holds the request of a blocking call, and returns it to its pool at the end of the scope.
template <class R>
class BorrowedRequest {
 public:
  explicit BorrowedRequest(RequestPool& pool) : pool_(pool), request_(pool.take_detached<R>()) {}
  /// Adopts a request that came from `RequestPool::take_detached`.
  BorrowedRequest(RequestPool& pool, std::shared_ptr<R>&& request) noexcept
      : pool_(pool), request_(std::move(request)) {}
  ~BorrowedRequest() { pool_.give_back(request_); }
  BorrowedRequest(const BorrowedRequest&) = delete;
  BorrowedRequest& operator=(const BorrowedRequest&) = delete;

  R& operator*() const noexcept { return static_cast<R&>(*request_); }
  const RequestPointer& pointer() const noexcept { return request_; }

 private:
  RequestPool& pool_;
  RequestPointer request_;
};

}  // namespace peerq::node
