// Salvage: loads what is intact in a corrupt directory into a new node.

#include "peerq/salvage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <map>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/clock_file.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/salvage/salvage_directory.hpp"
#include "adapters/storage/upgrade_file.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/message.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "node/shard/time/clock_keeper.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/input.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/import.hpp"
#include "peerq/node.hpp"
#include "repair/progress.hpp"

namespace peerq {

namespace {

/// A slow disk is no reason to give up.
constexpr auto salvage_call_timeout = std::chrono::minutes(10);

/// Options under which the queue accepts every message as it is.
QueueOptions options_while_salvaging(QueueOptions options) {
  options.max_messages = options.max_bytes = std::nullopt;
  options.max_message_size = limits::max_message_size_max;
  options.time_to_live = std::nullopt;
  options.delay = {};
  // On several shards, content_based_deduplication cannot be set later, so it stays where it does no harm.
  // The other modes derive no id for a message with a past. With the scope `queue`, groups would be refused.
  if (options.deduplication_mode != DeduplicationMode::window) return options;
  if (options.deduplication_scope != DeduplicationScope::group) options.content_based_deduplication = false;
  if (options.content_based_deduplication) options.deduplication_window = {};
  return options;
}

Result<Message> decode_salvaged(const SharedBytes& payload, std::string group, std::uint8_t priority) {
  const auto view = wire::read_message(payload);
  if (!view) return view.error();
  Message message = detail::message_of(*view);
  message.options.priority = priority;
  message.options.group_id = std::move(group);
  return message;
}

MessagePast past_of_salvaged(const engine::MessagePast& past) {
  MessagePast out{.receive_count = past.receive_count,
                  .parked = past.parked,
                  .is_dead_letter = past.dead_lettered,
                  .failure = detail::failure_of(past.note)};
  if (past.first_sent != WallTime()) out.sent_at = detail::to_time_point(past.first_sent);
  return out;
}

/// Whether the new node has refused one item, and can still take the others.
bool refuses_one_item(const Error& error) {
  return error == errc::invalid_argument || error == errc::not_supported || error == errc::limit_exceeded ||
         error == errc::message_too_large || error == errc::queue_not_found || error == errc::cross_shard ||
         error == errc::queue_exists;
}

/// Sends the messages as they come, and applies the settings in `finish`.
class SalvageLoader final : public storage::SalvageSink {
 public:
  /// `source` is the corrupt directory. `look` gets the bytes of the messages so far.
  SalvageLoader(std::string source, Node& node, bool keeps_expired, port::Look look)
      : source_(std::move(source)), node_(node), keeps_expired_(keeps_expired), look_(std::move(look)) {}

  bool needs_contents() const noexcept override { return true; }
  WallTime now() const override { return runtime::make_system_clock()->wall(); }

  Milliseconds downtime(ShardId shard, Stamps newest) override {
    const port::Boot boot = storage::read_boot();
    const auto clock = runtime::make_system_clock();
    const port::ClockRecord clocks{.machine = boot.machine,
                                   .boot = boot.id,
                                   .uptime = std::chrono::floor<Microseconds>(clock->steady() - boot.began),
                                   .stamps = {},
                                   .clock = clock->wall(),
                                   .term = {}};
    const auto record = storage::open_clock_file(source_, boot)->read(shard);
    return std::chrono::floor<Milliseconds>(node::downtime_since(newest, record, clocks).elapsed);
  }

  /// The options of a part have only its share of the limits, so they never replace the catalog's.
  void add_queue(const engine::QueueConfig& config) override {
    const QueueId id = queue_of(config.id);
    if (config.spreading.part_block != QueueId()) part_blocks_[config.spreading.part_block] = id;
    const bool is_topic = config.topic.is_topic;
    if (!is_topic) names_[id] = config.name;
    if (config.name.starts_with("_sys.")) return;
    engine::QueueConfig& known = is_topic ? topics_[config.name] : targets_[config.name].config;
    if (known.id == id && (engine::is_spread(id) || known.spreading.is_used())) return;
    if (std::pair(id, config.version) <= std::pair(known.id, known.version)) return;
    known = config;
    known.id = id;
    known.options.home = 0;
    known.options.placement = QueuePlacement::unset;
  }
  void add_user(engine::UserInfo user) override { users_.push_back(std::move(user)); }
  void add_held_group(QueueId queue, engine::GroupRow group) override {
    groups_.emplace_back(queue, std::move(group));
  }
  void add_schedule(engine::ScheduleKey key, engine::ScheduleRow schedule,
                    engine::ScheduleBodyRow body) override {
    schedules_.push_back({std::move(key), std::move(schedule), std::move(body)});
  }
  void add_loss(QueueId queue, std::optional<MessageId> message, std::string what) override {
    summary_.losses.push_back({queue != QueueId() ? name_of(queue) : "", message, std::move(what)});
  }

  Result<void> add_message(storage::SalvagedMessage found) override {
    if (auto held = hold_groups(); !held) return held;
    const bool is_full = batch_.messages.size() == limits::send_entries_max ||
                         batch_.bytes + found.payload.size() > limits::page_bytes_max;
    if (auto sent = is_full || found.queue != batch_.queue ? flush() : Result<void>(); !sent) return sent;
    auto message = decode_salvaged(found.payload, std::move(found.group), found.priority);
    if (!message) {
      add_loss(found.queue, found.id, message.error().text());
      return {};
    }
    const auto now = std::chrono::system_clock::now();
    const auto due = std::max<std::chrono::system_clock::time_point>(detail::to_time_point(found.due), now);
    if (due > now) message->options.deliver_at = due;
    if (found.expires != WallTime()) {
      const auto expires = detail::to_time_point(found.expires);
      auto left = std::chrono::ceil<Milliseconds>(expires - due);
      if (expires <= now && keeps_expired_) {
        // Rows of the oldest formats do not have the length.
        left = found.time_to_live.count() > 0 ? found.time_to_live : limits::expiry_max;
      } else if (expires <= now) {
        ++expired_[queue_of(found.queue)];
      }
      message->options.time_to_live = std::clamp(left, limits::time_to_live_min, limits::expiry_max);
    }
    message->options.deduplication_id = std::move(found.held_id);
    batch_.queue = found.queue;
    batch_.bytes += found.payload.size();
    batch_.messages.push_back(std::move(*message));
    batch_.pasts.push_back(past_of_salvaged(found.past));
    batch_.ids.push_back(found.id);
    return {};
  }

  Result<SalvageSummary> finish() {
    auto done = hold_groups();
    if (done) done = flush();
    for (const auto& [queue, count] : expired_) {
      add_loss(queue, {},
               fmt::format("the time-to-live has ended for {} of its messages; to keep them, salvage again "
                           "with --keep-expired (SalvageOptions::keep_expired)",
                           count));
    }
    for (auto& [name, target] : targets_) {
      if (done) done = finish_queue(target);
      summary_.queues.push_back({name, target.messages});
    }
    for (const Schedule& schedule : schedules_) {
      if (done) done = tolerate(put_schedule(schedule), schedule.key.queue, "schedule " + schedule.key.name);
    }
    for (const auto& [name, topic] : topics_) {
      if (done) done = tolerate(put_topic(topic), {}, "topic " + name);
    }
    for (const engine::UserInfo& user : users_) {
      if (done) done = tolerate(put_user(user), {}, "user " + user.name);
    }
    if (!done) return std::move(done).error();
    return std::move(summary_);
  }

 private:
  struct Target {
    engine::QueueConfig config;
    bool is_begun = false;
    std::optional<Queue> queue;
    bool is_fifo = false;
    std::uint64_t messages = 0;
  };
  /// Messages of one queue. The three lists have the same length.
  struct Batch {
    QueueId queue;
    std::vector<Message> messages;
    std::vector<MessagePast> pasts;
    std::vector<std::optional<MessageId>> ids;
    std::size_t bytes = 0;
  };
  struct Schedule {
    engine::ScheduleKey key;
    engine::ScheduleRow row;
    engine::ScheduleBodyRow body;
  };

  QueueId queue_of(QueueId part) const {
    const auto block = part_blocks_.find(engine::queue_of(part));
    return block != part_blocks_.end() ? block->second : engine::queue_of(part);
  }

  /// A queue whose configuration is lost gets a name of its own.
  std::string name_of(QueueId part) {
    const QueueId id = queue_of(part);
    if (!names_.contains(id)) {
      const std::string name = fmt::format("salvaged-{:016x}", id.value);
      add_queue({.id = id, .version = 0, .name = name, .options = {}});
      summary_.losses.push_back({name, {}, "the name and the options of this queue are lost"});
    }
    return names_.at(id);
  }

  /// Lists what the new node refuses as a loss, and returns any other error.
  Result<void> tolerate(Result<void> result, QueueId queue, const std::string& what) {
    if (!refuses_one_item(result.error())) return result;
    add_loss(queue, {}, what + " could not be saved: " + result.error().text());
    return {};
  }

  /// Spreads the queue if it was spread, beside any queue of its family that exists already. No option keeps
  /// several partitions on one spread shard, so such a queue becomes a shared one, as does its family.
  QueueOptions placed_options(const engine::QueueConfig& config) const {
    QueueOptions options = config.options;
    if (config.shards.empty() || (config.shards.size() == 1 && options.partitions > 1)) return options;
    options.placement = QueuePlacement::spread;
    if (config.spreading.is_used()) return options;
    for (const auto& [name, other] : targets_) {
      if (other.queue && engine::is_beside(other.config, config) &&
          other.config.options.partitions == options.partitions)
        options.beside = name;
    }
    return options;
  }

  /// Outdated options can form a cycle of dead-letter queues, in which one is created along with its source.
  /// `finish_queue` gives it its options, or reports them.
  Result<Queue> create_or_open(const std::string& name, const QueueOptions& options) {
    auto created = node_.create_queue(name, options_while_salvaging(options));
    if (created.error() != errc::queue_exists) return created;
    const auto implied = node_.describe_queue(name);
    if (!implied) return implied.error();
    if (auto updated = node_.update_queue(name, options_while_salvaging(implied->options)); !updated)
      return std::move(updated).error();
    return node_.open_queue(name);
  }

  /// Creates the queue after its dead-letter queue, which takes the messages that have expired.
  Result<void> create(Target& target) {
    if (std::exchange(target.is_begun, true)) return {};
    const engine::QueueConfig& config = target.config;
    if (const auto dead = targets_.find(config.options.dead_letter_queue); dead != targets_.end()) {
      if (auto created = create(dead->second); !created) return created;
    }
    auto queue = create_or_open(config.name, placed_options(config));
    if (refuses_one_item(queue.error()) && !config.shards.empty()) {
      add_loss(config.id, {}, "it could not be spread again: " + queue.error().text());
      queue = create_or_open(config.name, config.options);
    }
    if (refuses_one_item(queue.error())) {  // `finish_queue` reports it
      const QueueOptions bare{.type = config.options.type,
                              .deduplication_scope = config.options.deduplication_scope,
                              .deduplication_mode = config.options.deduplication_mode};
      queue = create_or_open(config.name, bare);
    }
    if (!queue) return std::move(queue).error();
    target.queue = std::move(*queue);
    target.is_fifo = config.options.type == QueueType::fifo;
    return {};
  }

  Result<void> flush() {
    if (batch_.messages.empty()) return {};
    Batch batch = std::exchange(batch_, Batch());
    const auto target = targets_.find(name_of(batch.queue));
    if (target == targets_.end()) {
      for (const auto& id : batch.ids) add_loss(batch.queue, id, "the reply queue of a session is not saved");
    } else if (auto sent = send(target->second, batch); !sent) {
      return sent;
    }
    done_bytes_ += batch.bytes;
    return look_(done_bytes_, 0);
  }

  Result<void> send(Target& target, Batch& batch) {
    if (auto created = create(target); !created) return created;
    // A dead letter is linked to its source only if that exists.
    for (const MessagePast& past : batch.pasts) {
      const auto source = targets_.find(past.failure.source);
      if (source == targets_.end()) continue;
      if (auto created = create(source->second); !created) return created;
    }
    for (Message& message : batch.messages) {
      if (target.is_fifo && message.options.group_id.empty()) message.options.group_id = "salvaged";
    }
    const auto results = send_with_pasts(*target.queue, batch.messages, batch.pasts, {});
    if (!results) return results.error();
    for (std::size_t i = 0; i < results->size(); ++i) {
      const Result<Sent>& sent = (*results)[i];
      if (sent && sent->deduplicated) {
        add_loss(batch.queue, batch.ids[i], "another message holds its deduplication id");
      } else if (sent) {
        ++target.messages;
      } else if (refuses_one_item(sent.error())) {
        add_loss(batch.queue, batch.ids[i], sent.error().text());
      } else {
        return sent.error();
      }
    }
    return {};
  }

  Result<void> finish_queue(Target& target) {
    const engine::QueueConfig& config = target.config;
    auto done = create(target);
    if (done) done = tolerate(node_.update_queue(config.name, config.options), config.id, "its options");
    return done && config.paused ? target.queue->pause() : done;
  }

  /// Comes before the messages, so that a parked group continues if its failed message expires at once (S63).
  Result<void> hold_groups() {
    for (const auto& [queue, group] : std::exchange(groups_, {})) {
      const auto target = targets_.find(name_of(queue));
      auto done = target != targets_.end() ? create(target->second) : Result<void>();
      if (done) done = tolerate(hold_group(queue, group), queue, "the state of group " + group.name);
      if (!done) return done;
    }
    return {};
  }

  Result<void> hold_group(QueueId id, const engine::GroupRow& group) {
    const auto queue = node_.open_queue(name_of(id));
    if (!queue) return queue.error();
    auto done = group.paused ? queue->pause_group(group.name) : Result<void>();
    if (!done || !group.parked) return done;
    return group.parked_by_failure ? park_failed_group(*queue, group.name) : queue->park_group(group.name);
  }

  Result<void> put_schedule(const Schedule& schedule) {
    const engine::ScheduleRow& row = schedule.row;
    const SharedBytes payload = SharedBytes::copy(as_bytes(schedule.body.payload));
    auto message = decode_salvaged(payload, row.group, row.priority);
    if (!message) return Error(errc::invalid_argument, message.error().detail);
    message->options.deduplication_id = schedule.body.deduplication_id;
    if (row.time_to_live_ms > 0) message->options.time_to_live = Milliseconds(row.time_to_live_ms);
    const auto queue = node_.open_queue(name_of(schedule.key.queue));
    if (!queue) return queue.error();
    return queue->put_schedule(schedule.key.name, {row.specification, row.zone, row.missed,
                                                   std::move(message->body), std::move(message->options)});
  }

  /// The queues must exist already. A spread topic is created beside them, even if they have become shared.
  Result<void> put_topic(const engine::QueueConfig& config) {
    const QueueOptions placed = placed_options(config);
    const auto topic = node_.declare_topic(
        config.name, {.type = placed.type,
                      .partitions = placed.partitions,
                      .placement = placed.beside.empty() ? placed.placement : QueuePlacement::unset,
                      .beside = placed.beside});
    if (!topic) return topic.error();
    for (const engine::Subscriber& subscriber : config.topic.subscribers) {
      auto queue = node_.open_queue(subscriber.name);
      if (queue) queue = topic->subscribe(subscriber.name, {.subjects = subscriber.filter.prefixes});
      if (queue) continue;
      const std::string what =
          fmt::format("the subscription of queue {} to topic {}", subscriber.name, config.name);
      if (auto listed = tolerate(queue.error(), {}, what); !listed) return listed;
    }
    return {};
  }

  /// The API takes no password hash.
  Result<void> put_user(const engine::UserInfo& user) {
    std::vector<engine::CommandBody> commands{engine::PutUser{.name = user.name,
                                                              .create = true,
                                                              .administrator = user.row.administrator,
                                                              .password = user.row.password,
                                                              .keys = user.row.keys}};
    for (const auto& [pattern, rights] : user.rights)
      commands.emplace_back(engine::GrantRights{user.name, pattern, rights});
    for (const engine::StoredAccessKey& key : user.row.access_keys)
      commands.emplace_back(engine::AddAccessKey{user.name, key.id, key.secret});
    for (engine::CommandBody& command : commands) {
      detail::NodeState& state = *detail::Access::state(node_);
      const auto request = node::make_command(std::move(command));
      request->condition.is_unchecked = true;
      if (auto done = detail::execute(state, request, state.call_timeout()); !done)
        return std::move(done).error();
    }
    return {};
  }

  const std::string source_;
  Node& node_;
  const bool keeps_expired_;
  port::Look look_;
  SalvageSummary summary_;
  std::map<QueueId, std::string> names_;
  /// As in `node::CatalogView`.
  std::map<QueueId, QueueId> part_blocks_;
  /// Queues that had the same name at different times become one.
  std::map<std::string, Target> targets_;
  std::map<std::string, engine::QueueConfig> topics_;
  std::vector<std::pair<QueueId, engine::GroupRow>> groups_;
  std::vector<Schedule> schedules_;
  std::vector<engine::UserInfo> users_;
  /// By queue: the messages whose time-to-live has ended.
  std::map<QueueId, std::uint64_t> expired_;
  /// The messages that are not sent yet.
  Batch batch_;
  std::uint64_t done_bytes_ = 0;
};

/// The progress counts the files twice: they are verified first, and then copied.
Result<SalvageSummary> load_salvaged(const std::string& from, const std::string& to,
                                     const SalvageOptions& options) {
  auto node = Node::open(
      {.data_dir = to, .observer = std::make_shared<Observer>(), .call_timeout = salvage_call_timeout});
  if (!node) return std::move(node).error();
  detail::trust_declarations(*node);
  auto report = detail::progress_hook(options.progress, options.stop);
  std::uint64_t size = 0;
  SalvageLoader loader(from, *node, options.keep_expired, [&](std::uint64_t done, std::uint64_t) {
    return report(size + std::min(done, size), 2 * size);
  });
  const auto read = storage::salvage_directory(from, *wire::make_codec()->make_decoder(), loader,
                                               [&](std::uint64_t done, std::uint64_t all) {
                                                 size = all;
                                                 return report(done, 2 * all);
                                               });
  auto summary = read ? loader.finish() : Result<SalvageSummary>(read.error());
  const auto closed = node->close(salvage_call_timeout);  // durable: also the messages of interval queues
  if (summary && !closed) return closed.error();
  return summary;
}

bool lies_within(const std::string& inner, const std::string& outer) {
  std::error_code ignored;
  const auto resolved = [&](const std::string& path) {
    return (std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored) / "")
        .string();
  };
  return resolved(inner).starts_with(resolved(outer));
}

}  // namespace

/// No node opens a directory that has the marker of a copy in progress, so the new one is built in a folder
/// of the target and then moved up.
Result<SalvageSummary> salvage(const std::string& from, const std::string& to,
                               const SalvageOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const auto from_path = detail::input::read_path(from);
  if (!from_path) return from_path.error();
  const auto to_path = detail::input::read_path(to);
  if (!to_path) return to_path.error();
  if (from_path->empty() || to_path->empty())
    return Error(errc::invalid_argument, "a salvage needs two directories");
  if (lies_within(*to_path, *from_path))
    return Error(errc::invalid_argument,
                 *to_path + " is within " + *from_path + ", which a salvage never changes");
  auto target = storage::CopyTarget::make(*to_path);
  if (!target) return std::move(target).error();
  const std::filesystem::path scratch = *to_path + "/salvaging";
  auto summary = load_salvaged(*from_path, scratch.string(), options);
  if (!summary) return summary;
  std::error_code failed;
  for (const char* name : {"log", "state", "shards", "REPLICAS", "FORMAT"}) {
    if (!failed && std::filesystem::exists(scratch / name, failed))
      std::filesystem::rename(scratch / name, *to_path + '/' + name, failed);
  }
  if (!failed) std::filesystem::remove_all(scratch, failed);
  if (failed) return storage::file_error(failed.value(), *to_path, "cannot be completed");
  // This also syncs the new names.
  if (auto written = storage::write_upgrade_file(*to_path); !written) return std::move(written).error();
  if (auto finished = target->finish_restore(); !finished) return std::move(finished).error();
  return summary;
}

}  // namespace peerq
