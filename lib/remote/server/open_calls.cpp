#include "remote/server/open_calls.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::remote {

namespace {

constexpr std::size_t mebibyte = 1024 * 1024;

constexpr std::size_t active_max = 8'192;
constexpr std::size_t active_bytes_max = 32 * mebibyte;
/// The limit for queries among the active calls. It is low to save memory: the node may answer all of these
/// queries at once, and each answer may list a thousand messages.
constexpr std::size_t queries_max = 32;
constexpr std::size_t waiting_max = limits::waiters_max;
/// The budget for the sum of `max_bytes` over all open receives. Once the budget is used up, each further
/// receive is limited to `receive_bytes_floor`. A receive always gets at least one message, however large.
constexpr std::uint64_t receive_bytes_total = 256 * mebibyte;
constexpr std::uint64_t receive_bytes_floor = 64 * 1024;
constexpr std::size_t spare_open_calls_max = 256;

/// Whether the node answers the request from its state, without waiting.
bool is_query(const node::Request& request) {
  return request.kind == node::Kind::query && !node::is_waiting_query(request) &&
         !node::asks<node::ReadCluster>(request);
}

/// Returns the size of the call's frame, or that of its payload if the server has kept it from a refused
/// send.
std::size_t bytes_of_call(const node::Request& request) {
  const auto* send = request.as<node::SendRequest>();
  return request.source.empty() && send != nullptr ? send->payload_bytes : request.source.size();
}

}  // namespace

bool OpenCalls::Load::exceeds(std::size_t divisor) const noexcept {
  return calls > active_max / divisor || bytes > active_bytes_max / divisor ||
         queries > queries_max / divisor;
}

Error OpenCalls::add(Pointer request, bool waits) {
  if (waits && waiting_ >= waiting_max) {
    return {errc::limit_exceeded,
            "too many waiting calls on one connection; the limit is " + std::to_string(waiting_max)};
  }
  const std::uint64_t number = request->call_number;
  const std::size_t bytes = bytes_of_call(*request);
  const std::size_t count_before = calls_.size();
  // Reserve the capacity of `spare_nodes_` here, so that `remove` never allocates.
  if (count_before >= spare_nodes_.capacity())
    spare_nodes_.reserve(std::min(2 * count_before + 1, spare_open_calls_max));
  const Call& call = insert(number, {.request = std::move(request), .bytes = bytes, .waits = waits});
  if (calls_.size() == count_before) return {errc::frame_invalid, "two pending calls have the same number"};
  if (auto* receive = call.request->as<node::ReceiveRequest>()) {
    const std::uint64_t left = receive_bytes_total - std::min(receive_bytes_, receive_bytes_total);
    receive->max_bytes = std::min(receive->max_bytes, std::max(left, receive_bytes_floor));
    receive_bytes_ += receive->max_bytes;
  }
  count(call);
  return {};
}

/// Inserts the call and returns it, or returns the existing call if the number is in use. The insertion hint
/// is the end of the map, because a client's call numbers usually rise.
const OpenCalls::Call& OpenCalls::insert(std::uint64_t number, Call call) {
  if (spare_nodes_.empty()) return calls_.try_emplace(calls_.end(), number, std::move(call))->second;
  Calls::node_type spare = std::move(spare_nodes_.back());
  spare_nodes_.pop_back();
  spare.key() = number;
  spare.mapped() = std::move(call);
  return calls_.insert(calls_.end(), std::move(spare))->second;
}

void OpenCalls::mark_waiting(std::uint64_t number, bool outlives_connection) {
  const auto found = calls_.find(number);
  if (found == calls_.end() || found->second.waits) return;
  discount(found->second);
  found->second.waits = true;
  found->second.outlives_connection = outlives_connection;
  count(found->second);
}

OpenCalls::Pointer OpenCalls::find(std::uint64_t number) const {
  const auto found = calls_.find(number);
  return found == calls_.end() ? nullptr : found->second.request;
}

OpenCalls::Pointer OpenCalls::remove(std::uint64_t number) {
  const bool is_oldest = !calls_.empty() && calls_.begin()->first == number;
  const auto found = is_oldest ? calls_.begin() : calls_.find(number);
  if (found == calls_.end()) return nullptr;
  Call call = std::move(found->second);
  Calls::node_type spare = calls_.extract(found);
  discount(call);
  if (const auto* receive = call.request->as<node::ReceiveRequest>()) receive_bytes_ -= receive->max_bytes;
  PEERQ_ASSERT(load_.calls + waiting_ == calls_.size());
  PEERQ_ASSERT(!calls_.empty() || (load_.bytes == 0 && load_.queries == 0 && receive_bytes_ == 0));
  if (spare_nodes_.size() < spare_nodes_.capacity()) spare_nodes_.push_back(std::move(spare));
  return std::move(call.request);
}

std::vector<OpenCalls::Pointer> OpenCalls::to_cancel_on_disconnect() const {
  std::vector<Pointer> out;
  for (const auto& [number, call] : calls_) {
    const bool is_receive = call.request->kind == node::Kind::receive;
    // Cancel a send that has a session, because the client will retry it at another server. If the original
    // stayed, it could time out before the retry is applied. The sends that wait behind the original would
    // then proceed, and overtake the retry (S61).
    const bool is_repeated =
        node::may_wait_for_room(*call.request) && call.request->origin.session.value != 0;
    if (is_receive || is_repeated || (call.waits && !call.outlives_connection)) out.push_back(call.request);
  }
  return out;
}

void OpenCalls::count(const Call& call) {
  if (call.waits) {
    ++waiting_;
    return;
  }
  ++load_.calls;
  load_.bytes += call.bytes;
  if (is_query(*call.request)) ++load_.queries;
}

void OpenCalls::discount(const Call& call) {
  if (call.waits) {
    --waiting_;
    return;
  }
  --load_.calls;
  load_.bytes -= call.bytes;
  if (is_query(*call.request)) --load_.queries;
}

}  // namespace peerq::remote
