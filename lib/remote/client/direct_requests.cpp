#include "remote/client/direct_requests.hpp"

#include <algorithm>
#include <cstdint>

namespace peerq::remote {

namespace {

bool is_end_of_node(errc code) noexcept { return code == errc::closed || code == errc::node_failed; }

/// Calls `visit` with each value of `SavedAddress::of_items`.
template <class Visit>
void visit_item_addresses(node::Request& request, Visit visit) {
  if (auto* settle = request.as<node::SettleRequest>()) {
    for (std::uint32_t& epoch : settle->epochs) visit(epoch);
  } else if (auto* transact = request.as<node::TransactRequest>()) {
    for (auto& part : transact->parts) {
      visit(part.queue.value);
      for (std::uint32_t& epoch : part.epochs) visit(epoch);
    }
  }
}

}  // namespace

void save_address(PendingCall& call) {
  node::Request& request = *call.request;
  SavedAddress& saved = call.address;
  saved.queue = request.queue;
  saved.shard = request.shard;
  saved.avoided_parts = request.avoided_parts;
  saved.of_items.clear();
  const auto* settle = request.as<node::SettleRequest>();
  const auto names_part = [](std::uint32_t epoch) { return node::part_in_epoch(epoch) != 0; };
  if (settle != nullptr && std::ranges::none_of(settle->epochs, names_part)) return;
  visit_item_addresses(request, [&saved](std::uint64_t value) { saved.of_items.push_back(value); });
}

void restore_address(PendingCall& call) {
  node::Request& request = *call.request;
  const SavedAddress& saved = call.address;
  request.queue = saved.queue;
  request.shard = saved.shard;
  request.avoided_parts = saved.avoided_parts;
  request.generation = 0;
  request.may_relay = request.is_unordered = false;
  if (auto next = saved.of_items.begin(); next != saved.of_items.end())
    visit_item_addresses(request,
                         [&next]<class Value>(Value& value) { value = static_cast<Value>(*next++); });
  // After an exception, a batch may still lack the items that the node has applied.
  if (auto* send = request.as<node::SendRequest>()) {
    send->parts.join(send->items, send->reply, errc::node_failed);
  } else if (auto* settle = request.as<node::SettleRequest>()) {
    settle->parts.join(settle->items, settle->reply, errc::node_failed);
  } else if (auto* receive = request.as<node::ReceiveRequest>()) {
    receive->epochs.clear();
    receive->seals.clear();
  } else if (auto* query = request.as<node::QueryRequest>()) {
    node::visit_query(*query, [](auto& typed) { typed.result = {}; });
    query->missing_shards.clear();
  }
  static_cast<node::CallResult&>(request) = {};
}

void renew_for_node(PendingCall& call) {
  node::Request& request = *call.request;
  request.stage = node::Stage::fresh;
  request.renew();
  request.arrival = 0;
  request.may_have_happened = call.sent_before;
  if (auto* settle = request.as<node::SettleRequest>()) settle->is_continued = false;
  auto* const send = request.as<node::SendRequest>();
  if (send == nullptr) return;
  send->parts_to_avoid = send->parts_to_pass = 0;
  // A coalesced call has only the items of its members.
  for (std::size_t i = send->payloads.size(); i < call.members.size(); ++i)
    send->payloads.push_back(call.members[i]->get<node::SendRequest>().payloads.front());
}

/// A backup can report `node_failed` although the node still works.
bool reports_node_failure(const node::Request& request) {
  if (request.error.code != errc::ok)
    return request.error == errc::node_failed && !node::asks<node::RunBackupStep>(request);
  return std::ranges::contains(request.reply.items, errc::node_failed, &engine::ItemReply::code);
}

/// After its deadline, the node may still have the request in a log entry.
bool was_interrupted(const PendingCall& call, SteadyTime now) {
  const node::Request& request = *call.request;
  if (request.error.code != errc::ok && is_end_of_node(request.error.code)) return true;
  if (request.deadline <= now) return false;
  if (request.error.code != errc::ok) return request.error == errc::outcome_unknown;
  const auto is_open = [](errc code) { return is_end_of_node(code) || code == errc::outcome_unknown; };
  return std::ranges::any_of(request.reply.items, is_open, &engine::ItemReply::code);
}

/// A command or a call for a spread queue takes several steps, and can end with `closed` after the first.
bool was_refused_by_close(const PendingCall& call) {
  const node::Request& request = *call.request;
  return request.error == errc::closed && request.kind != node::Kind::command &&
         !engine::is_spread(request.shard.load()) && request.shard != node::undecided_shard;
}

bool may_fill_memory_queue(const PendingCall& call) {
  const node::Kind kind = call.is_direct ? call.request->kind : node::Kind::query;
  return call.address.shard == memory_shard &&
         (kind == node::Kind::send || kind == node::Kind::transact || kind == node::Kind::command);
}

}  // namespace peerq::remote
