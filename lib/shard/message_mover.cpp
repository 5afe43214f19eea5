#include "shard/message_mover.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "node/replies.hpp"
#include "shard/cold_payloads.hpp"

namespace peerq::node {
namespace {

/// The approximate size of a move in an entry, without its payload.
constexpr std::size_t move_bytes = 512;

/// How many of the first messages the target takes now. A redrive obeys its limits (S39); dead letters do not
/// (S38).
std::size_t count_fitting(port::QueueMachine& target, const std::vector<engine::MovingMessage>& messages) {
  const QueueId queue = messages.front().key.target;
  const engine::QueueConfig* config = target.config(queue);
  if (config == nullptr) return messages.size();  // the engine refuses them
  const QueueOptions& options = config->options;
  engine::Depth depth = target.depth(queue);
  const auto overflows = [&](const engine::MovingMessage& message) {
    ++depth.messages;
    depth.bytes += message.row.counted_bytes;
    return message.row.redriven && ((options.max_messages && depth.messages > *options.max_messages) ||
                                    (options.max_bytes && depth.bytes > *options.max_bytes));
  };
  return static_cast<std::size_t>(std::find_if(messages.begin(), messages.end(), overflows) -
                                  messages.begin());
}

/// How many of the first `count` make a batch. Their payloads stay in memory until the target has them.
std::size_t count_in_batch(const std::vector<engine::MovingMessage>& messages, std::size_t count) {
  std::size_t bytes = 0;
  for (std::size_t i = 0; i < count; ++i) {
    bytes += messages[i].row.counted_bytes;
    if (bytes > limits::move_bytes_max) return std::max<std::size_t>(i, 1);
  }
  return count;
}

bool is_of_stopped_redrive(port::QueueMachine& source, const engine::MovingMessage& message) {
  if (message.row.redrive == 0) return false;
  const auto redrive = source.redrive(message.key.queue);
  return redrive && *redrive && ((*redrive)->finished || (*redrive)->id != message.row.redrive);
}

/// `after`: the transfer number of the message before it in its batch; 0 for the first.
std::shared_ptr<CommandRequest> make_arrive(const engine::MovingMessage& message, std::uint64_t after) {
  std::string note;
  engine::encode_row(message.row.note, note);
  return make_command(engine::Arrive{.queue = message.key.target,
                                     .id = message.row.id,
                                     .from = message.key.queue,
                                     .transfer = message.key.transfer,
                                     .after = after,
                                     .payload = message.payload.bytes.bytes(),
                                     .own = &message.payload.bytes,
                                     .counted_bytes = message.row.counted_bytes,
                                     .priority = message.row.priority,
                                     .attempt = message.row.attempt,
                                     .first_sent = message.row.first_sent,
                                     .time_to_live_ms = message.row.time_to_live_ms,
                                     .redriven = message.row.redriven,
                                     .group_id = as_bytes(message.row.group),
                                     .note = as_bytes(note)});
}

}  // namespace

void MessageMover::note(ShardId shard, const std::vector<QueueId>& queues) {
  is_active_ = is_active_ || !queues.empty();
  sources_[shard.value].queues.insert(queues.begin(), queues.end());
}

void MessageMover::resume() {
  for (const ShardRunner& shard : shards_) {
    const Replica& replica = shard.replica;
    if (replica.queues != nullptr && replica.serves) note(replica.id, replica.queues->queues_moving());
  }
}

void MessageMover::poll() {
  const Context& context = services_.context;
  if (!is_active_ || !context.is_running()) return;
  for (ShardRunner& shard : shards_) {
    const Replica& replica = shard.replica;
    Source& source = source_of(shard);
    if (!replica.serves || replica.is_stopped()) continue;
    for (; !source.queues.empty(); source.queues.erase(source.queues.begin())) {
      const QueueId queue = *source.queues.begin();
      for (const QueueId target : replica.queues->targets_moving(queue))
        source.chains.add({queue, target}, context.now);
    }
    while (source.idle()) {
      const auto chain = source.chains.next(context.now);
      if (!chain || shard.has_stopped()) break;
      prepare(shard, *chain);
    }
    if (!replica.is_stopped() && !source.held.empty() && replica.durable >= source.held_until)
      fetch_and_offer(shard);
  }
  is_active_ = std::ranges::any_of(sources_, [](const Source& source) {
    return !source.idle() || !source.queues.empty() || source.chains.next_at() != SteadyTime::never();
  });
}

SteadyTime MessageMover::next_deadline() const {
  SteadyTime at = SteadyTime::never();
  if (!is_active_) return at;
  for (const ShardRunner& shard : shards_) {
    const Source& source = sources_[shard.replica.id.value];
    if (shard.replica.serves && !shard.replica.is_stopped() && source.idle())
      at = std::min(at, source.chains.next_at());
  }
  return at;
}

/// Makes a batch of the chain's first messages, as many as fit, or postpones the chain.
void MessageMover::prepare(ShardRunner& shard, MoveChain chain) {
  const Replica& replica = shard.replica;
  const SteadyTime now = services_.context.now;
  Source& source = source_of(shard);
  Messages messages = replica.queues->moving(chain.queue, chain.target, limits::moves_max);
  if (shard.has_stopped()) return;
  if (messages.empty()) return source.chains.remove(chain);
  const auto config = services_.context.catalog().find(chain.target);
  // A catalog that is corrupt or behind does not prove that the target was deleted.
  const bool is_unknown = shards_[catalog_shard].has_stopped() || !placement_.has_heard_of(chain.target);
  source.chains.put_off(chain, is_unknown ? now + limits::redrive_pause : now);
  if (is_unknown) return;
  if (!config) return refuse(shard, messages, errc::queue_deleted);
  if (!placement_.reaches(replica, *config)) return refuse(shard, messages, errc::not_supported);

  const Replica& target = shards_.of(*config).replica;
  std::size_t count = takes_moves(target) ? count_fitting(*target.queues, messages) : 0;
  source.returning.reset();
  if (takes_moves(target) && count == 0 && is_of_stopped_redrive(*replica.queues, messages.front())) {
    count = 1;  // if the target lacks the first, it lacks the others too
    const auto is_of_another = [redrive =
                                    messages.front().row.redrive](const engine::MovingMessage& message) {
      return message.row.redrive != redrive;
    };
    source.returning.emplace(messages.begin() + 1,
                             std::find_if(messages.begin() + 1, messages.end(), is_of_another));
  }
  if (count == 0) return source.chains.put_off(chain, now + limits::redrive_pause);
  messages.resize(count_in_batch(messages, count));
  source.held = std::move(messages);
  source.target = target.id;
  // An interval shard could forget that it has set them aside, and would then have them twice.
  source.held_until = replica.persistence == Persistence::interval ? replica.machine->applied() : LogIndex(0);
}

bool MessageMover::takes_moves(const Replica& target) const {
  return target.serves && !target.is_stopped() &&
         (target.persistence == Persistence::memory || services_.storage.accepts_sends());
}

void MessageMover::fetch_and_offer(ShardRunner& shard) {
  Source& source = source_of(shard);
  ShardRunner& target = shards_[source.target];
  Messages batch = std::exchange(source.held, {});
  source.in_flight = batch.size();
  if (!has_cold_payload(batch)) return offer(shard, target, batch);
  services_.strand.offload(
      port::Lane::helper,
      [batch = std::move(batch)]() mutable -> Result<Messages> {
        if (Error error = fetch_payloads(batch); error != errc::ok) return error;
        return std::move(batch);
      },
      [this, &shard, &target](const Result<Messages>& fetched) {
        if (fetched) return offer(shard, target, *fetched);
        source_of(shard).in_flight = 0;
        shard.stop(fetched.error());
      });
}

void MessageMover::offer(ShardRunner& shard, ShardRunner& target, const Messages& messages) {
  bool has_room = true;  // once one has none, the others must not overtake it
  std::uint64_t previous = 0;
  for (const auto& message : messages) {
    const std::size_t bytes = message.payload.bytes.size() + move_bytes;
    has_room = has_room && takes_moves(target.replica) && target.replica.check_room(bytes) == errc::ok;
    if (!has_room) {
      retry(shard, message.key);
      continue;
    }
    const auto arrive = make_arrive(message, std::exchange(previous, message.key.transfer));
    arrive->on_outcome = [this, &shard, key = message.key](const CommandRequest& ended) {
      answered(shard, key, ended);
    };
    target.intake.push(arrive, bytes);
  }
}

void MessageMover::answered(ShardRunner& shard, const engine::MovingRow::Key& key,
                            const CommandRequest& arrive) {
  if (!was_applied(arrive)) return retry(shard, key);
  const errc code = arrive.reply.code;
  const auto returning = std::exchange(source_of(shard).returning, std::nullopt);
  if (returning && code == errc::queue_full) {
    confirm(shard, key, code);
    return refuse(shard, *returning, code);
  }
  if (code == errc::ok) return confirm(shard, key, code);
  const bool is_final =
      code == errc::queue_not_found || code == errc::queue_deleted || code == errc::not_supported;
  is_final ? confirm(shard, key, errc::queue_deleted) : retry(shard, key);
}

void MessageMover::refuse(ShardRunner& shard, const Messages& messages, errc code) {
  source_of(shard).in_flight += messages.size();
  for (const auto& message : messages) confirm(shard, message.key, code);
}

/// Tells the source that the message has arrived, or why it stays.
void MessageMover::confirm(ShardRunner& shard, const engine::MovingRow::Key& key, errc code) {
  if (shard.replica.is_stopped()) return ended(shard);
  const auto moved = make_command(engine::Moved{key.queue, key.target, key.transfer, code});
  moved->on_outcome = [this, &shard](const CommandRequest&) { ended(shard); };
  shard.intake.push(moved, move_bytes);
}

/// The target or the disk is full. The rest of the batch is refused too, and all are offered again later.
void MessageMover::retry(const ShardRunner& shard, const engine::MovingRow::Key& key) {
  is_active_ = true;
  source_of(shard).chains.put_off({key.queue, key.target}, services_.context.now + limits::redrive_pause);
  ended(shard);
}

void MessageMover::ended(const ShardRunner& shard) {
  if (std::size_t& in_flight = source_of(shard).in_flight; in_flight > 0) --in_flight;
}

}  // namespace peerq::node
