#include "catalog/queue_configurator.hpp"

#include <algorithm>
#include <functional>
#include <string>

#include "catalog/reply_queues.hpp"
#include "node/replies.hpp"

namespace peerq::node {

void QueueConfigurator::changed(const RequestPointer& request) {
  const engine::QueueConfig& queue = *request->reply.config;
  std::vector<engine::Configure> targets = std::move(request->reply.to_configure);
  const auto is_it = [&queue](const engine::Configure& target) { return target.config.id == queue.id; };
  // The queue may exist already while its first creator is still at this point.
  if (!holds<engine::DeleteQueue>(*request) && std::none_of(targets.begin(), targets.end(), is_it) &&
      !placement_.is_configured(queue))
    targets.push_back({queue, false});
  if (targets.empty()) return context_.results.finish(request);
  changes_[++last_change_] = {request, targets.size()};
  for (const auto& target : targets) configure(target, last_change_);
}

/// A remote home learns of the change from its own catalog, even if it is down now.
void QueueConfigurator::configure(const engine::Configure& command, std::uint64_t change) {
  if (placement_.is_remote(command.config)) {
    tell_catalog(command.config);
    return confirm(change);
  }
  ShardRunner& shard = shards_.of(command.config);
  if (shard.replica.is_stopped()) return fail(change, shard.replica.stopped);
  const auto request = make_command(command);
  request->on_outcome = [this, &shard, change](const CommandRequest& ended) {
    if (ended.error != errc::ok) return fail(change, ended.error);
    configured(shard, std::get<engine::Configure>(ended.body).config, change);
  };
  shard.intake.push(request, 1024);
}

void QueueConfigurator::configured(ShardRunner& shard, const engine::QueueConfig& queue,
                                   std::uint64_t change) {
  Replica& replica = shard.replica;
  tell_catalog(queue);
  if (replica.persistence == Persistence::interval)
    replica.sync_intervals.update(queue.id, replica.queues->config(queue.id));
  shard.senders.wake(queue.id);  // its limits may have changed
  // Options take effect at once (S9), so the caller also waits for the delivery windows.
  const auto windows = change != 0 ? resolver_.take_windows(replica, queue.id) : nullptr;
  if (windows == nullptr) return confirm(change);
  windows->on_outcome = [this, change](const CommandRequest& ended) {
    was_applied(ended) ? confirm(change) : fail(change, ended.error);
  };
  shard.intake.push(windows, 256);
}

void QueueConfigurator::tell_catalog(const engine::QueueConfig& queue) {
  ShardRunner& catalog = shards_[catalog_shard];
  if (!catalog.replica.is_stopped())
    catalog.intake.push(make_command(engine::Configured{queue.id, queue.version}), 64);
}

void QueueConfigurator::confirm(std::uint64_t change) {
  const auto found = changes_.find(change);
  if (found == changes_.end() || --found->second.unconfirmed > 0) return;
  context_.results.finish(changes_.extract(found).mapped().request);
}

/// The catalog's entry stands, and the next open or leader continues.
void QueueConfigurator::fail(std::uint64_t change, const Error& error) {
  const auto found = changes_.extract(change);
  if (found.empty()) return;
  const Error unknown(errc::outcome_unknown,
                      "the change is stored, but has not reached the queue yet: " + error.text());
  context_.results.finish(found.mapped().request, error.happened() == Happened::unknown ? error : unknown);
}

void QueueConfigurator::expire() {
  std::erase_if(changes_, [this](const auto& change) {
    const RequestPointer& request = change.second.request;
    const bool is_late = request->deadline <= context_.now;
    is_late ? context_.results.finish(request, errc::outcome_unknown)
            : context_.note_deadline(request->deadline);
    return is_late;
  });
}

/// The leader does this too, because the caller of the change may have given up.
void QueueConfigurator::configure_local(const engine::Effects& effects) {
  for (const engine::Reply& reply : effects.replies) {
    for (const engine::Configure& target : reply.to_configure) {
      if (PeerId(target.config.options.home) == context_.self) configure(target, 0);
    }
  }
}

void QueueConfigurator::resume() {
  std::map<QueueId, engine::Configure> targets;
  for (auto& target : context_.catalog().unconfirmed()) targets.emplace(target.config.id, std::move(target));
  for (std::string after;;) {
    auto page = context_.catalog().list("", after, limits::page_max);
    if (page.empty()) break;
    after = page.back().name;
    for (auto& config : page) {
      const QueueId id = config.id;
      if (!placement_.is_configured(config))
        targets.try_emplace(id, engine::Configure{std::move(config), false});
    }
    shards_.trim_caches();
  }
  // A queue is configured after its dead-letter queue, or its dead letters would find no queue.
  const std::function<void(QueueId)> configure_with_target = [&](QueueId id) {
    const auto target = targets.extract(id);
    if (target.empty()) return;
    configure_with_target(target.mapped().config.dead_letter);
    configure(target.mapped(), 0);
  };
  while (!targets.empty()) configure_with_target(targets.begin()->first);
}

void QueueConfigurator::drop_deleted() {
  for (ShardRunner& shard : shards_) {
    if (shard.replica.group != nullptr || shard.has_stopped()) continue;
    for (const auto& [queue, version] : shard.replica.queues->queues()) {
      const engine::QueueConfig* const config = shard.replica.queues->config(queue);
      if (config == nullptr || !placement_.has_heard_of(queue) || context_.catalog().find(queue)) continue;
      if (shards_[catalog_shard].has_stopped()) return;  // a corrupt catalog proves nothing
      configure({*config, true}, 0);
    }
  }
}

void QueueConfigurator::delete_reply_queues(const std::vector<SessionId>& ended) {
  for (const SessionId session : ended) {
    if (const auto found = context_.catalog().find(reply_queue_name(session))) delete_reply_queue(*found);
  }
}

void QueueConfigurator::delete_reply_queue(const engine::QueueConfig& queue) {
  ShardRunner& catalog = shards_[catalog_shard];
  if (!catalog.has_stopped())
    catalog.intake.push(make_command(engine::DeleteQueue{queue.name, queue.id, true}), 1024);
}

void QueueConfigurator::resume_reply_queues() {
  ShardRunner& data = shards_[data_shard];
  for (std::string after;;) {
    const auto page = context_.catalog().list(reply_queue_prefix, after, limits::page_max);
    if (page.empty()) return;
    after = page.back().name;
    for (const auto& queue : page) {
      const auto session = session_of_reply_queue(queue.name);
      if (session && !data.replica.queues->session(*session) && !data.has_stopped())
        delete_reply_queue(queue);
    }
  }
}

}  // namespace peerq::node
