#include "remote/client/call_table.hpp"

#include <string>
#include <utility>

#include "call/retries.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::remote {

namespace {

constexpr std::size_t spare_nodes_max = 256;

/// Returns the memory that an asynchronous send holds, and 0 for any other request. Blocking sends are not
/// counted, because the number of threads already limits them.
std::uint64_t memory_of(const node::Request& request) {
  if (request.kind != node::Kind::send || request.holds_caller) return 0;
  const auto& send = request.get<node::SendRequest>();
  return sizeof(send) + send.payload_bytes + sizeof(engine::SendItem) * send.items.size();
}

/// Distributes the result of a coalesced call among its members. Each member gets the results of its own
/// items, or the error of the whole call.
void share_result(const PendingCall& call) {
  const node::Request& batch = *call.request;
  std::size_t next = 0;
  for (const node::RequestPointer& member : call.members) {
    if (batch.error != errc::ok) {
      member->error = batch.error;
      member->cause = batch.cause;
      continue;
    }
    member->stamped_at = batch.stamped_at;
    member->stamped_lease = batch.stamped_lease;
    const std::size_t end = next + node::items_of(*member);
    PEERQ_ASSERT(end <= batch.reply.items.size());
    for (; next < end; ++next) {
      member->reply.items.push_back(batch.reply.items[next]);
      if (!batch.item_details.empty()) member->item_details.emplace_back(batch.detail_of_item(next));
    }
  }
}

}  // namespace

bool PendingCall::is_deleting_receive() const noexcept {
  return request->kind == node::Kind::receive && request->get<node::ReceiveRequest>().erase;
}

bool PendingCall::may_resend() const noexcept {
  const bool is_deduplicated = request->origin.session.value != 0;
  const bool is_harmless = !is_deleting_receive() && !is_unrepeatable;
  return cancel_code == errc::ok && (!sent || is_deduplicated || is_harmless);
}

Error CallTable::check_capacity(const node::Request& request) const {
  const std::uint64_t bytes = total_ != nullptr ? total_->load(std::memory_order_relaxed) : bytes_;
  if (bytes < bytes_max_ || memory_of(request) == 0) return {};
  return {errc::limit_exceeded, std::to_string(bytes) +
                                    " bytes of messages are waiting for the server, and the limit is " +
                                    std::to_string(bytes_max_) + "; wait for earlier calls to finish"};
}

PendingCall& CallTable::add(std::shared_ptr<node::Request> request) {
  PendingCall& call = append(next_number_);
  call.number = request->sent_number = next_number_++;
  call.sent_before = request->may_have_happened;
  call.bytes = memory_of(*request);
  call.is_send = request->kind == node::Kind::send;
  if (call.is_send) ++send_count_;
  call.request = std::move(request);
  set_bytes(bytes_ + call.bytes);
  return call;
}

PendingCall& CallTable::append(std::uint64_t number) {
  if (spare_nodes_.empty()) return calls_.try_emplace(calls_.end(), number)->second;
  Calls::node_type spare = std::move(spare_nodes_.back());
  spare_nodes_.pop_back();
  spare.key() = number;
  return calls_.insert(calls_.end(), std::move(spare))->second;
}

void CallTable::set_bytes(std::uint64_t bytes) noexcept {
  // If `bytes` has decreased, the unsigned difference wraps around, and adding it lowers the total correctly.
  if (total_ != nullptr) *total_ += bytes - bytes_;
  bytes_ = bytes;
}

/// Checks the oldest call before searching the map, because most answers are for that call.
CallTable::Calls::iterator CallTable::locate(std::uint64_t number) noexcept {
  return !calls_.empty() && calls_.begin()->first == number ? calls_.begin() : calls_.find(number);
}

PendingCall* CallTable::find(std::uint64_t number) noexcept {
  const auto found = locate(number);
  return found == calls_.end() ? nullptr : &found->second;
}

void CallTable::erase(const PendingCall& call) {
  const auto found = locate(call.number);
  PEERQ_ASSERT(found != calls_.end() && bytes_ >= call.bytes);
  set_bytes(bytes_ - call.bytes);
  if (call.is_send) send_count_ -= call.request_count();
  recycle(calls_.extract(found));
}

void CallTable::recycle(Calls::node_type spare) {
  spare.mapped() = {};
  if (spare_nodes_.size() < spare_nodes_max) spare_nodes_.push_back(std::move(spare));
}

void CallTable::join(PendingCall& first, node::RequestPointer batch,
                     std::span<const node::RequestPointer> members) {
  PEERQ_ASSERT(first.members.empty() && members.size() > 1 && members.front() == first.request);
  // Reserve now so that nothing below can throw. An exception there would leave a request without a call.
  spare_nodes_.reserve(spare_nodes_max);
  auto next = std::next(locate(first.number));
  for (const node::RequestPointer& member : members.subspan(1)) {
    PEERQ_ASSERT(next != calls_.end() && next->second.request == member && !next->second.sent);
    first.bytes += next->second.bytes;
    recycle(calls_.extract(next++));
  }
  batch->sent_number = first.number;
  first.request = std::move(batch);
  first.members = members;
}

void CallTable::split(PendingCall& call) {
  PEERQ_ASSERT(!call.sent && !call.sent_before && !call.has_sequence);
  if (call.members.empty()) return;
  Calls others;  // If an allocation fails, the table is unchanged.
  for (const node::RequestPointer& member : call.members.subspan(1)) {
    PendingCall& other = others[member->sent_number];
    other.number = member->sent_number;
    other.request = member;
    other.is_send = call.is_send;
    other.bytes = memory_of(*member);
  }
  calls_.merge(others);
  PEERQ_ASSERT(others.empty());
  node::RequestPointer first = std::exchange(call.members, {}).front();
  call.bytes = memory_of(*first);
  call.request = std::move(first);
}

void CallTable::finish(PendingCall& call, node::Done& done) {
  if (call.members.empty()) {
    done.push_back(std::move(call.request));
  } else {
    share_result(call);
    done.insert(done.end(), call.members.begin(), call.members.end());
  }
  erase(call);
}

void CallTable::fail(PendingCall& call, Error error, node::Done& done) {
  PEERQ_ASSERT(!call.is_abandoned);
  call.request->error = std::move(error);
  if (!call.sent || call.request->kind != node::Kind::receive) return finish(call, done);
  done.push_back(call.request);
  call.is_abandoned = true;
}

void CallTable::fail_unanswered(PendingCall& call, Error error, node::Done& done) {
  if ((call.sent || call.sent_before) && node::may_change(*call.request)) {
    error = {errc::outcome_unknown,
             std::string(name_of(error.code))
                 .append(" before the server answered; the operation may have taken effect")};
  }
  fail(call, std::move(error), done);
}

void CallTable::fail_all(const Error& error, node::Done& done) {
  for_each([&](PendingCall& call) {
    if (!call.is_abandoned && !call.is_direct) fail_unanswered(call, error, done);
  });
  std::erase_if(calls_, [](const auto& entry) { return entry.second.is_abandoned; });
  PEERQ_ASSERT(!calls_.empty() || (bytes_ == 0 && send_count_ == 0));
}

}  // namespace peerq::remote
