#include "node/catalog/part_configurator.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/retries.hpp"
#include "peerq/engine/catalog/layout_changes.hpp"

namespace peerq::node {
namespace {

constexpr auto part_call_timeout = std::chrono::seconds(5);
/// The bounds of the pause between two attempts. While no caller is waiting, the pause doubles after each
/// failed attempt, because a part may stay broken for days.
constexpr Milliseconds part_retry_pause_min{200};
constexpr Milliseconds part_retry_pause_max{2'000};

engine::PartRole role_of(const engine::QueueConfig& queue, std::size_t part) {
  const engine::Spreading& spreading = queue.spreading;
  if (!spreading.is_used()) return {};
  engine::PartRole role{.generation = spreading.last_handover(part, spreading.generation())};
  if (role.generation != 0) {
    for (const std::size_t owner : spreading.layouts.back().owners)
      role.successors.push_back(owner == part ? QueueId() : engine::part_id(queue, owner));
  }
  const SpreadStage stage = spreading.progress.stage;
  if (stage != SpreadStage::complete && part >= spreading.layouts[spreading.generation() - 1].parts())
    role.hold = stage <= SpreadStage::sealing ? engine::GroupHold::all : engine::GroupHold::listed;
  return role;
}

/// Returns the configuration of one part. While the queue is being spread, each part that existed before (an
/// *old* part) keeps its former configuration until the stage `sealing`.
///
/// The old part's `max_messages` and `max_bytes` change only when the spreading is complete. Until then the
/// part may hold more than its new, smaller share of these limits, and the new share would make it drop
/// messages or refuse all sends.
engine::QueueConfig configuration_of(const engine::QueueConfig& queue, std::size_t part) {
  const SpreadStage stage = queue.spreading.progress.stage;
  const engine::QueueConfig former =
      stage != SpreadStage::complete ? engine::before_last_generation(queue) : queue;
  const bool is_old = part < former.shards.size();
  const engine::QueueConfig& placed = is_old && stage < SpreadStage::sealing ? former : queue;
  engine::QueueConfig config{.id = engine::part_id(queue, part),
                             .version = queue.version,
                             .name = queue.name,
                             .options = share_of_limits(placed, part),
                             .dead_letter = queue.dead_letter,
                             .paused = queue.paused,
                             .role = role_of(placed, part),
                             .topic = queue.topic};
  for (engine::Subscriber& subscriber : config.topic.subscribers)
    subscriber.queue = engine::part_id(subscriber.queue, part);
  if (is_old) {
    const QueueOptions before = share_of_limits(former, part);
    config.options.max_messages = before.max_messages;
    config.options.max_bytes = before.max_bytes;
  }
  if (part < queue.spreading.queue_scoped_parts)
    config.options.deduplication_scope = DeduplicationScope::queue;
  config.options.placement = QueuePlacement::unset;
  return config;
}

}  // namespace

QueueOptions share_of_limits(const engine::QueueConfig& queue, std::size_t part) {
  QueueOptions options = queue.options;
  const bool is_even = !queue.spreading.is_used();
  const std::size_t own = is_even ? 1 : queue.spreading.layouts.back().partitions_of(part);
  const std::size_t all = is_even ? queue.shards.size() : options.partitions;
  if (own == 0) return options;
  const auto divide = [own, all]<class Number>(Number& limit) {
    limit = static_cast<Number>(limit / all * own + (limit % all * own + all - 1) / all);
  };
  if (options.max_messages) divide(*options.max_messages);
  if (options.max_bytes) {
    divide(*options.max_bytes);
    options.max_bytes = std::max(*options.max_bytes, options.max_message_size);
  }
  divide(options.max_in_flight);
  divide(options.rate.per_second_thousandths);
  divide(options.rate.burst);
  return options;
}

engine::Configure part_configuration(const engine::Configure& queue, std::size_t part,
                                     const CatalogView& catalog) {
  engine::Configure out{configuration_of(queue.config, part), queue.removed};
  const QueuePlace* const target = catalog.queues.find(out.config.dead_letter);
  if (target != nullptr && target->parts() > 1)
    out.config.dead_letter = engine::part_id(out.config.dead_letter, part);
  return out;
}

void PartConfigurator::configure(const engine::Configure& command, OnConfigured done) {
  // If no caller is waiting, the configuration is being sent again after a crash or the recovery of a shard.
  // The queue may then be missing on some of its shards, so the job is treated as a creation.
  const bool is_creation = command.config.version == 1 || !done;
  Job& job = jobs_.try_emplace(command.config.id, Job{command, is_creation}).first->second;
  if (command.config.version > job.command.config.version) job.command = command;
  job.confirmed.clear();
  if (done) job.waiting.push_back(std::move(done));
  if (job.open_calls == 0) attempt(job);
}

bool PartConfigurator::is_being_created(QueueId queue) const {
  const auto found = jobs_.find(queue);
  return found != jobs_.end() && found->second.is_creation;
}

bool PartConfigurator::has_down_shard(QueueId queue) const {
  const auto found = jobs_.find(queue);
  return found != jobs_.end() && found->second.is_shard_down;
}

bool PartConfigurator::awaits_room() const {
  return std::ranges::any_of(jobs_, [](const auto& one) { return one.second.lacks_room; });
}

void PartConfigurator::await_creation(QueueId queue, OnConfigured done) {
  PEERQ_ASSERT(is_being_created(queue));
  jobs_.at(queue).lookups.push_back(std::move(done));
}

std::string PartConfigurator::describe_pending(QueueId queue) const {
  const auto found = jobs_.find(queue);
  if (found == jobs_.end()) return {};
  const engine::QueueConfig& config = found->second.command.config;
  std::vector<std::uint32_t> shards;
  for (const std::size_t part : unconfirmed_parts(found->second)) shards.push_back(config.shards[part].value);
  if (shards.empty()) return {};
  return fmt::format("the change is stored, but has not reached shard {} yet",
                     fmt::join(shards, " and shard "));
}

std::vector<std::size_t> PartConfigurator::unconfirmed_parts(const Job& job) {
  const engine::QueueConfig& queue = job.command.config;
  std::vector<std::size_t> parts;
  for (std::size_t part = 0; part < queue.shards.size(); ++part) {
    const auto known = job.confirmed.find(part);
    if (known == job.confirmed.end() || known->second != queue.version) parts.push_back(part);
  }
  return parts;
}

void PartConfigurator::attempt(Job& job) {
  const engine::QueueConfig& queue = job.command.config;
  PEERQ_ASSERT(job.open_calls == 0);
  job.error = {};
  job.is_shard_down = false;
  const std::vector<std::size_t> missing = unconfirmed_parts(job);
  PEERQ_ASSERT(!missing.empty());
  job.open_calls = missing.size();
  for (const std::size_t part : missing) {
    const auto request = make_routed_command(part_configuration(job.command, part, catalog_.view.catalog()));
    request->shard = queue.shards[part];
    request->deadline = context_.now + part_call_timeout;
    catalog_.call(request, [this, part, id = queue.id, version = queue.version](const Request& ended) {
      Job& own = jobs_.at(id);
      PEERQ_ASSERT(own.open_calls > 0);
      if (ended.error == errc::ok) own.confirmed[part] = version;
      if (ended.error != errc::ok && (own.error == errc::ok || own.error == errc::storage_full)) {
        own.error = ended.error;
        own.is_shard_down = ended.is_shard_down;
      }
      if (--own.open_calls == 0) attempt_ended(id, version);
    });
  }
}

void PartConfigurator::attempt_ended(QueueId queue, std::uint64_t version) {
  Job& job = jobs_.at(queue);
  // A part reports storage_full only if its shard has not yet found the disk space to create its store.
  job.lacks_room = job.error == errc::storage_full;
  if (job.error != errc::ok) {
    // In two cases, the change succeeds although a part's shard has no disk space:
    // - The queue is being deleted. The shard has no store yet, so there is nothing to delete.
    // - The part is still being added to the queue, so no call is routed to it yet.
    const bool is_adding_parts = job.command.config.spreading.progress.stage == SpreadStage::creating;
    const bool is_in_effect = job.lacks_room && (job.command.removed || is_adding_parts);
    if (is_unanswered(job.error) || is_in_effect) {
      // Let callers use the other parts without waiting for the part that has failed.
      job.is_creation = false;
      for (const OnConfigured& done : std::exchange(job.lookups, {})) done({});
    }
    if (!is_unanswered(job.error) || job.is_shard_down) answer(job, is_in_effect ? Error() : job.error);
    job.pause = std::clamp(job.waiting.empty() ? 2 * job.pause : Milliseconds(0), part_retry_pause_min,
                           part_retry_pause_max);
    retry_at_ = std::min(retry_at_, context_.now + job.pause);
    return;
  }
  if (version != job.command.config.version) return attempt(job);
  if (!catalog_.replica.is_stopped())
    catalog_.intake.push(make_command(engine::Configured{queue, version}), 64);
  answer(jobs_.extract(queue).mapped(), {});
}

void PartConfigurator::answer(Job& job, const Error& error) {
  for (const OnConfigured& done : std::exchange(job.waiting, {})) done(error);
  for (const OnConfigured& done : std::exchange(job.lookups, {})) done(error);
}

void PartConfigurator::poll() {
  if (retry_at_ > context_.now) return;
  retry_at_ = SteadyTime::never();
  const bool continues = catalog_.replica.serves && context_.life.is_running();
  for (auto at = jobs_.begin(); at != jobs_.end();) {
    Job& job = (at++)->second;
    if (job.open_calls != 0) continue;
    if (continues) {
      attempt(job);
    } else {
      answer(jobs_.extract(job.command.config.id).mapped(), errc::no_quorum);
    }
  }
}

}  // namespace peerq::node
