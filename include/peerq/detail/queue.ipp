#pragma once
// The deleted overloads of `Queue`, which pointer_pair.hpp explains, and what peerq/asio.hpp needs of the
// library. Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <span>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/delivery.hpp"
#include "peerq/detail/handle_state.ipp"
#include "peerq/detail/pointer_pair.hpp"
#include "peerq/request.hpp"
#include "peerq/run_on.hpp"

namespace peerq::detail {

/// Makes the leased messages of one receive return unseen (S110) when the last copy of these deliveries is
/// destroyed, unless the program has read or settled any of them by then. **Thread** any.
PEERQ_API void release_if_unread(std::vector<Delivery>& deliveries) noexcept;

// A namespace of its own, so that argument-dependent lookup on a `Queue` does not reach `detail`.
namespace refused {

struct PEERQ_API QueueCalls {
  void send(PointerPair, const SendOptions& = {}) const = delete;
  void send(std::span<const Message>, const BatchOptions& = {}) const = delete;  // Use send_all or send_each.
  void request(PointerPair, const RequestOptions& = {}) const = delete;
  void send_request(PointerPair, const RequestOptions&) const = delete;

  void erase(PointerPair) const = delete;
  void nack(PointerPair, const NackOptions& = {}) const = delete;
  void release(PointerPair) const = delete;
  void release_in(PointerPair, Milliseconds) const = delete;
  void reject(PointerPair, std::string_view = {}) const = delete;
  void reject(std::string_view, PointerPair) const = delete;
  void reject(std::span<const Delivery>, PointerPair) const = delete;
  void extend(PointerPair, Milliseconds) const = delete;
  void done(PointerPair, std::string_view, const Attributes& = {}) const = delete;
  void done(std::string_view, PointerPair, const Attributes& = {}) const = delete;

  void cancel_by_key(PointerPair, std::string_view = {}) const = delete;
  void pause_group(PointerPair) const = delete;
  void resume_group(PointerPair) const = delete;
  void park_group(PointerPair) const = delete;
  void resume_parked_group(PointerPair) const = delete;

  template <class Answer>
  void send_async(PointerPair, const SendOptions&, Answer, RunOn = {}) const = delete;
  template <class Answer>
  void send_async(PointerPair, Answer, RunOn = {}) const = delete;
  void send_async(std::span<const Message>, auto&&...) const = delete;  // Use send_each_async.
  template <class Answer>
  void request_async(PointerPair, const RequestOptions&, Answer, RunOn = {}) const = delete;
  template <class Answer>
  void send_request_async(PointerPair, const RequestOptions&, Answer, RunOn = {}) const = delete;
  template <class Answer>
  void done_async(PointerPair, std::string_view, const Attributes&, Answer, RunOn = {}) const = delete;
  template <class Which, class Answer>
  void done_async(const Which&, PointerPair, const Attributes&, Answer, RunOn = {}) const = delete;
  template <class Which, class Answer>
  void reject_async(const Which&, PointerPair, Answer, RunOn = {}) const = delete;
};

}  // namespace refused
}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
