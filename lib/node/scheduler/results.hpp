#pragma once
// Collects the requests that a shard's components are done with. A *finished* request is completed after the
// step. A request that is *handed back* goes to the dispatcher for further work. This class calls no other
// component, so a `ShardRunner` can pass requests to the layers above it without depending on them.

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "call/completion.hpp"
#include "call/retries.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class Results {
 public:
  /// What the dispatcher must do with a request that is handed back.
  enum class Next : std::uint8_t {
    forward,  ///< This peer no longer serves the request's shard, and has applied no part of the request.
    route,    ///< The request had to wait before its admission, and must now be dispatched again.
    applied,  ///< The request's entry was applied, and its `reply` is set.
    notify,   ///< The request is a finished command whose `on_outcome` must be called.
  };
  struct HandedBack {
    Next next;
    RequestPointer request;
  };

  /// Finishes the request with `error` as its result. Does nothing if the request is null or already
  /// finished.
  [[gnu::noinline]] void finish(const RequestPointer& request, Error error) {
    if (request == nullptr || request->stage == Stage::finished) return;
    if (error != errc::ok || has_earlier_result(*request)) set_error(*request, std::move(error));
    request->move_to(Stage::finished);
    const auto* command = request->as<CommandRequest>();
    if (command != nullptr && command->on_outcome) return handed_back_.push_back({Next::notify, request});
    finished_.push_back(request);
  }
  /// Finishes the request with success. Does nothing if the request is null or already finished.
  [[gnu::flatten]] void finish(const RequestPointer& request) {
    if (request == nullptr || request->stage == Stage::finished) return;
    if (request->kind == Kind::command || has_earlier_result(*request)) return finish(request, Error());
    request->move_to(Stage::finished);
    finished_.push_back(request);
  }

  /// If `error` is a failure, finishes the request with it and returns true. Otherwise returns false.
  bool refuse(const RequestPointer& request, Error error) {
    if (error == errc::ok) return false;
    finish(request, std::move(error));
    return true;
  }

  /// Queues the request for the dispatcher. Does nothing if the request is null or already finished.
  void hand_back(Next next, const RequestPointer& request) {
    if (request != nullptr && request->stage != Stage::finished) handed_back_.push_back({next, request});
  }

  bool has_handed_back() const noexcept { return !handed_back_.empty(); }
  /// Removes and returns the oldest request that was handed back, if there is one.
  std::optional<HandedBack> take_handed_back() {
    if (handed_back_.empty()) return std::nullopt;
    HandedBack oldest = std::move(handed_back_.front());
    handed_back_.pop_front();
    return oldest;
  }

  /// Returns the finished requests, in order. The caller removes the requests that it completes.
  Done& finished() noexcept { return finished_; }

 private:
  static bool has_earlier_result(const Request& request) {
    return request.error != errc::ok || request.may_have_happened || is_partly_applied(request);
  }

  /// Sets the request's result to `error`, corrected for what may already have taken effect:
  /// - an earlier attempt of the same request, whose outcome is unknown;
  /// - the first items of a batch that was split over several entries.
  static void set_error(Request& request, Error&& error) {
    if (request.may_have_happened) error = result_of_both_attempts(request, std::move(error));
    if (auto* send = request.as<SendRequest>())
      error = send->parts.join(send->items, send->reply, std::move(error));
    if (auto* settle = request.as<SettleRequest>())
      error = settle->parts.join(settle->items, settle->reply, std::move(error));
    request.error = std::move(error);
    const bool has_no_leader = request.error == errc::no_quorum;
    if (has_no_leader && request.forwarded_on != nullptr) request.forwarded_on->is_broken = true;
  }

  Done finished_;
  std::deque<HandedBack> handed_back_;
};

}  // namespace peerq::node
