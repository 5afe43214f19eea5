// Transactions at the gate (S76).

#include <algorithm>

#include "node/core.hpp"
#include "node/partitions.hpp"
#include "node/stored_details.hpp"

namespace peerq::node {

namespace {

std::size_t result_bytes(const TransactRequest::Part& part) {
  std::size_t bytes = 0;
  for (const SharedBytes& result : part.results) bytes += result.size();
  return bytes;
}

}  // namespace

void Core::admit_transact(const std::shared_ptr<Request>& request, Shard& shard) {
  auto& transact = static_cast<TransactRequest&>(*request);
  // In the order of S60, each for all queues before the next: incarnation, size, storage, depth.
  for (std::size_t i = 0; i < transact.parts.size(); ++i) {
    auto& part = transact.parts[i];
    if (const auto* config = shard.queues->config(part.queue); config != nullptr) {
      part.name = config->name;  // a client's request comes without
      continue;
    }
    transact.reply.count = i;  // for a client, who knows its name
    return has_stopped(shard) ? finish(request, shard.stopped)
                              : finish(request, Error(errc::queue_deleted, part.name));
  }
  std::size_t sent = 0;
  for (const auto& part : transact.parts) {
    Error error = check_sizes(shard, part.queue, part.sends, true);
    if (error.code != errc::ok) return finish(request, std::move(error));
    sent += part.sends.payload_bytes + result_bytes(part);
  }
  if (sent > 0) {
    Error error = check_room(shard, sent);
    if (error.code == errc::ok) error = check_waiting(transact);
    if (error.code != errc::ok) return finish(request, std::move(error));
  }
  std::size_t bytes = command_bytes;
  const std::string* full = nullptr;
  for (auto& part : transact.parts) {
    identify_by_content(shard, part.queue, part.sends);
    Error error = check_partitions(*shard.queues->config(part.queue), part.sends.items);
    if (error.code != errc::ok) return finish(request, std::move(error));
    outdate(shard, part.queue, part.erases, part.epochs);
    bytes += part.sends.payload_bytes + result_bytes(part) + 32 * part.sends.items.size() +
             24 * part.erases.size();
    transact.views.push_back({part.queue, part.erases, part.sends.items});
  }
  // Last, as it reads rows: a shard that meets damage has no configurations any more.
  for (const auto& part : transact.parts) {
    if (has_line(shard, part.queue) && has_new(shard, part.queue, part.sends)) full = &part.name;
  }
  if (full != nullptr) return finish(request, refusal_of(shard, transact, *full));
  push_pending(shard, request, bytes);
}

/// Others wait for room in the queue `full`, and nobody overtakes. A bad receipt comes before that (S60).
Error Core::refusal_of(Shard& shard, const TransactRequest& transact, const std::string& full) {
  const Stamps now = shard.stamper->peek();
  for (const auto& part : transact.parts) {
    for (std::size_t i = 0; i < part.erases.size(); ++i) {
      const auto live = shard.queues->lease_state(part.queue, part.erases[i].lease, now);
      if (!live) return explain_reply(live.error().code, engine::Transact::name_of_erase(i, part.name));
    }
  }
  return {errc::queue_full, "queue \"" + full + "\" is full, and earlier sends are waiting for room"};
}

}  // namespace peerq::node
