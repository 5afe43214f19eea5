#pragma once
// The deleted overloads of `Queue`, which pointer_pair.hpp explains, and what peerq/asio.hpp needs of the
// library. Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <concepts>
#include <span>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/body_view.hpp"
#include "peerq/delivery.hpp"
#include "peerq/detail/handle_state.ipp"
#include "peerq/detail/pointer_pair.hpp"
#include "peerq/run_on.hpp"

namespace peerq::detail {

/// Makes the leased messages of one receive return unseen (S110) when the last copy of these deliveries is
/// destroyed, unless the program has read or settled any of them by then. **Thread** any.
PEERQ_API void release_if_unread(std::vector<Delivery>& deliveries) noexcept;

// A namespace of its own, so that argument-dependent lookup on a `Queue` does not reach `detail`.
namespace refused {

struct PEERQ_API QueueCalls {
  void send(std::span<const Message>, const BatchOptions& = {}) const = delete;  // Use send_all or send_each.

  void erase(PointerPair) const = delete;
  void nack(PointerPair, const NackOptions& = {}) const = delete;
  void release(PointerPair) const = delete;
  void release_in(PointerPair, Milliseconds) const = delete;
  void reject(PointerPair, std::string_view = {}) const = delete;
  void reject(std::string_view, PointerPair) const = delete;
  void reject(std::span<const Delivery>, PointerPair) const = delete;
  void extend(PointerPair, Milliseconds) const = delete;
  void done(PointerPair, BodyView, const Attributes& = {}) const = delete;

  void cancel_by_key(PointerPair, std::string_view = {}) const = delete;
  void pause_group(PointerPair) const = delete;
  void resume_group(PointerPair) const = delete;
  void park_group(PointerPair) const = delete;
  void resume_parked_group(PointerPair) const = delete;

  // The type of the batch is deduced, so that `{}` is an empty body.
  template <std::convertible_to<std::span<const Message>> Batch>
  void send_async(Batch&&, auto&&...) const = delete;  // Use send_each_async.
  template <class Answer>
  void done_async(PointerPair, BodyView, const Attributes&, Answer, RunOn = {}) const = delete;
  template <class Which, class Answer>
  void reject_async(const Which&, PointerPair, Answer, RunOn = {}) const = delete;
};

}  // namespace refused
}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
