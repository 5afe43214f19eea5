#include "node/shard/placement.hpp"

#include <algorithm>

namespace peerq::node {

std::string home_text(std::uint64_t home) {
  return home == 0 ? "all peers" : "peer " + std::to_string(home) + " only";
}

void Placement::choose_home(engine::CreateQueue& command) const {
  if (command.options.durability == Durability::sync || command.options.home != 0) return;
  command.options.home = context_.self.value;
  command.any_home = true;  // an existing queue keeps its home
}

/// A queue and its dead-letter queue must have the same home. If both are created at the same moment, they
/// can pass this check with different homes. No message then moves between them, because `reaches` returns
/// false.
Error Placement::check_home(const Request& request) const {
  const QueueOptions* options = options_of(request);
  if (options == nullptr || !context_.is_clustered()) return {};
  const auto known = context_.catalog().find(subject_of(request));
  const std::uint64_t home = known ? known->options.home : options->home;
  if (!known && home != 0 && !is_member(PeerId(home)))
    return {errc::invalid_argument,
            "`home` is " + std::to_string(home) + ", but the cluster has no peer with that id"};
  const std::string& dead_letters = options->dead_letter_queue;
  const auto target = dead_letters.empty() ? std::nullopt : context_.catalog().find(dead_letters);
  if (!target || target->options.home == home) return {};
  return {errc::not_supported, "`dead_letter_queue` \"" + dead_letters + "\" is stored on " +
                                   home_text(target->options.home) + ", but the queue on " + home_text(home) +
                                   "; in a cluster both must have the same home"};
}

/// The caller cannot check this, because a queue may have got a new home since its handle was opened. The
/// same rule holds for a receive that asks for several queues in one request.
Error Placement::check_one_home(const Request& request) const {
  const auto check = [&](const auto& parts, const char* call) -> Error {
    const QueuePlace* const first = parts.empty() ? nullptr : view_.catalog().queues.find(request.queue);
    if (first == nullptr) return {};
    for (const auto& part : parts) {
      const QueuePlace* const other = view_.catalog().queues.find(part.queue);
      if (other == nullptr || other->home == first->home) continue;
      return {errc::cross_shard, "queues \"" + first->name + "\" and \"" + other->name +
                                     "\" differ in home, so one " + call +
                                     " cannot use both; create them with the same home"};
    }
    return {};
  };
  if (const auto* transact = request.as<TransactRequest>()) return check(transact->parts, "transaction");
  if (const auto* receive = request.as<ReceiveRequest>()) return check(receive->several, "request");
  return {};
}

bool Placement::is_member(PeerId peer) const {
  return std::ranges::contains(view_.raft(catalog_shard).members, peer, &port::Server::id);
}

bool Placement::awaits_new_home(const QueuePlace& queue) const {
  return queue.shard == memory_shard && is_remote(queue.home) && !is_member(queue.home);
}

bool Placement::is_remote(PeerId home) const {
  return context_.is_clustered() && home != PeerId() && home != context_.self;
}

bool Placement::is_configured(const engine::QueueConfig& queue) const {
  return !queue.shards.empty() || is_remote(home_of(queue)) ||
         view_[shard_of(queue)].queues.contains(queue.id);
}

bool Placement::has_heard_of(QueueId queue) const {
  return !context_.is_clustered() || engine::is_assigned(queue, view_.catalog().next_queue);
}

bool Placement::reaches(const Replica& from, const QueuePlace& target) const {
  return !context_.is_clustered() || target.home == (from.group == nullptr ? context_.self : PeerId());
}

}  // namespace peerq::node
