#include "shard/message_mover.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "call/replies.hpp"
#include "shard/corrupt_messages.hpp"
#include "shard/placement.hpp"

namespace peerq::node {
namespace {

/// The approximate size of a move in an entry, without its payload.
constexpr std::size_t move_bytes = 512;
constexpr auto arrive_timeout = std::chrono::seconds(5);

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
std::shared_ptr<CommandRequest> make_arrive(const engine::MovingMessage& message, std::uint64_t after,
                                            Scope scope) {
  std::string note;
  engine::encode_row(message.row.note, note);
  return std::make_shared<CommandRequest>(scope,
                                          engine::Arrive{.queue = message.key.target,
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

bool takes_moves(const ShardRunner& target) {
  const Replica& replica = target.replica;
  return replica.serves && !replica.is_stopped() &&
         (replica.persistence == Persistence::memory || target.services.storage.accepts_sends());
}

/// Gets the target's reply to a message; none if it was not applied. It runs on the source's strand.
using OnArrived = std::function<void(const engine::MovingRow::Key&, std::optional<errc>)>;

/// Runs on the target's strand.
void propose_arrivals(ShardRunner& target, ShardId source, const std::vector<engine::MovingMessage>& messages,
                      const OnArrived& arrived) {
  const auto reply = [&target, source, arrived](const engine::MovingRow::Key& key, std::optional<errc> code) {
    target.tell(source, [arrived, key, code](ShardRunner&) { arrived(key, code); });
  };
  bool has_room = true;  // once one has none, the others must not overtake it
  std::uint64_t previous = 0;
  for (const auto& message : messages) {
    const std::size_t bytes = message.payload.bytes.size() + move_bytes;
    has_room = has_room && takes_moves(target) && target.replica.check_room(bytes) == errc::ok;
    if (!has_room) {
      reply(message.key, std::nullopt);
      continue;
    }
    const auto arrive = make_arrive(message, std::exchange(previous, message.key.transfer), Scope::internal);
    arrive->on_outcome = [reply, key = message.key](const CommandRequest& ended) {
      reply(key, was_applied(ended) ? std::optional(ended.reply.code) : std::nullopt);
    };
    target.intake.push(arrive, bytes);
  }
}

}  // namespace

void MessageMover::resume() {
  if (replica_.queues != nullptr && replica_.serves) note(replica_.queues->queues_moving());
}

void MessageMover::reset() {
  queues_.clear();
  chains_ = {};
  batch_ = {};
  ++resets_;
}

void MessageMover::poll() {
  if (!can_move()) return;
  for (; !queues_.empty(); queues_.erase(queues_.begin())) {
    const QueueId queue = *queues_.begin();
    for (const QueueId target : replica_.queues->targets_moving(queue))
      chains_.add({queue, target}, context_.now);
  }
  while (batch_.idle()) {
    const auto chain = chains_.next(context_.now);
    if (!chain || shard_.stop_if_damaged()) break;
    prepare(*chain);
  }
  if (!replica_.is_stopped() && !batch_.held.empty() && replica_.durable >= batch_.held_until)
    fetch_and_offer();
}

SteadyTime MessageMover::next_deadline() const {
  return can_move() && batch_.idle() ? chains_.next_at() : SteadyTime::never();
}

/// Asks the target how many of the chain's first messages fit, or postpones the chain.
void MessageMover::prepare(MoveChain chain) {
  Messages messages = replica_.queues->moving(chain.queue, chain.target, limits::moves_max);
  if (shard_.stop_if_damaged()) return;
  if (messages.empty()) return chains_.remove(chain);
  if (context_.life.are_moves_paused) return chains_.put_off(chain, context_.now + limits::redrive_pause);
  const Placement placement(context_, shard_.view);
  const QueuePlace* const place = shard_.view.catalog().queues.find(engine::queue_of(chain.target));
  // A catalog that is corrupt or behind does not prove that the target was deleted.
  const bool is_unknown = shard_.view.is_stopped(catalog_shard) || !placement.has_heard_of(chain.target);
  chains_.put_off(chain, is_unknown ? context_.now + limits::redrive_pause : context_.now);
  if (is_unknown) return;
  if (place == nullptr) return refuse(messages, errc::queue_deleted);
  if (!placement.reaches(replica_, *place)) return refuse(messages, errc::not_supported);

  const bool is_routed = context_.is_spread() || place->spread != nullptr;
  batch_ = {.held = {},
            .target = place->shard,
            .is_routed = is_routed,
            .held_until = {},
            .in_flight = 1,
            .returning = {}};
  if (is_routed) {  // the target's replies tell what fits
    const std::size_t offered =
        is_of_stopped_redrive(*replica_.queues, messages.front()) ? 0 : messages.size();
    return hold(chain, std::move(messages), offered);
  }
  const auto count = [messages](ShardRunner& target) {
    return takes_moves(target) ? std::optional(count_fitting(*target.replica.queues, messages))
                               : std::nullopt;
  };
  shard_.ask(place->shard, count,
             unless_reset([this, chain, messages](std::optional<std::size_t> fitting) mutable {
               hold(chain, std::move(messages), fitting);
             }));
}

/// Makes a batch of the messages that fit. `fitting` is none if the target takes nothing now.
void MessageMover::hold(MoveChain chain, Messages messages, std::optional<std::size_t> fitting) {
  batch_.in_flight = 0;
  if (!can_move()) return;
  std::size_t count = fitting.value_or(0);
  if (fitting == 0 && is_of_stopped_redrive(*replica_.queues, messages.front())) {
    count = 1;  // if the target lacks the first, it lacks the others too
    const auto is_of_another = [redrive =
                                    messages.front().row.redrive](const engine::MovingMessage& message) {
      return message.row.redrive != redrive;
    };
    batch_.returning.emplace(messages.begin() + 1,
                             std::find_if(messages.begin() + 1, messages.end(), is_of_another));
  }
  if (count == 0) return chains_.put_off(chain, context_.now + limits::redrive_pause);
  messages.resize(count_in_batch(messages, count));
  batch_.held = std::move(messages);
  // An interval shard could forget that it has set them aside, and would then have them twice.
  if (replica_.persistence == Persistence::interval) batch_.held_until = replica_.machine->applied();
}

void MessageMover::fetch_and_offer() {
  Messages messages = std::exchange(batch_.held, {});
  batch_.in_flight = messages.size();
  if (!has_cold_payload(messages)) return offer(std::move(messages));
  shard_.services.strand.offload(
      port::Lane::helper,
      [messages = std::move(messages)]() mutable {
        auto corrupt = fetch_payloads(messages);
        return std::pair(std::move(messages), std::move(corrupt));
      },
      unless_reset([this](std::pair<Messages, Result<CorruptPayloads>> fetched) {
        batch_.in_flight = 0;
        if (!fetched.second) return shard_.stop(fetched.second.error());
        offer_intact(std::move(fetched.first), *fetched.second);
      }));
}

/// Offers the messages before the first corrupt one. At the front of its chain, that one returns to its queue
/// as if the target had refused it.
void MessageMover::offer_intact(Messages messages, const CorruptPayloads& corrupt) {
  if (!corrupt.contains(0)) {
    if (!corrupt.empty()) messages.resize(corrupt.begin()->first);
    batch_.in_flight = messages.size();
    return offer(std::move(messages));
  }
  if (replica_.is_stopped()) return;
  batch_.returning.reset();
  messages.resize(1);
  const engine::QueueConfig* const queue = replica_.queues->config(messages.front().key.queue);
  const Error error =
      corrupt_message_error(queue != nullptr ? queue->name : "", messages.front().row.id, corrupt.at(0));
  if (report_corrupt_message(shard_, error)) refuse(messages, errc::corrupt);
}

/// The first message of a batch goes alone. A target that has nothing of the chain yet would accept a later
/// one in its place, and then take the first for a duplicate. `after` is its number, once it has arrived.
void MessageMover::offer_routed(Messages messages, std::uint64_t after) {
  Messages later;
  if (after == 0) later.assign(messages.begin() + 1, messages.end());
  messages.resize(messages.size() - later.size());
  for (const auto& message : messages) {
    const auto arrive = make_arrive(message, std::exchange(after, message.key.transfer), Scope::queue);
    arrive->shard = batch_.target;
    arrive->deadline = context_.now + arrive_timeout;
    shard_.call(arrive, unless_reset([this, key = message.key, later](const Request& ended) {
                  // A target that does not know the queue may not have been told of it yet. The catalog
                  // decides.
                  const errc code = ended.error.code;
                  const bool is_final =
                      code == errc::ok || code == errc::queue_full || code == errc::not_supported;
                  answered(key, is_final ? std::optional(code) : std::nullopt);
                  if (code == errc::ok && !later.empty()) return offer_routed(later, key.transfer);
                  batch_.in_flight -= later.size();
                }));
  }
}

void MessageMover::offer(Messages messages) {
  if (batch_.is_routed) return offer_routed(std::move(messages), 0);
  OnArrived arrived = unless_reset(
      [this](const engine::MovingRow::Key& key, std::optional<errc> code) { answered(key, code); });
  shard_.tell(batch_.target,
              [source = replica_.id, messages = std::move(messages), arrived = std::move(arrived)](
                  ShardRunner& target) { propose_arrivals(target, source, messages, arrived); });
}

void MessageMover::answered(const engine::MovingRow::Key& key, std::optional<errc> code) {
  if (context_.life.are_moves_paused)
    code.reset();  // a backup may have pinned the target without the message
  const auto returning = code ? std::exchange(batch_.returning, std::nullopt) : std::nullopt;
  if (returning && code == errc::queue_full) {
    confirm(key, *code);
    return refuse(*returning, *code);
  }
  const MoveChain chain{key.queue, key.target};
  if (code) chains_.reset_backoff(chain);
  if (code == errc::ok) return confirm(key, *code);
  if (code == errc::queue_not_found || code == errc::queue_deleted || code == errc::not_supported)
    return confirm(key, errc::queue_deleted);
  // The target or the disk is full. The rest of the batch is refused too, and all are offered again later.
  chains_.back_off(chain, context_.now);
  --batch_.in_flight;
}

void MessageMover::refuse(const Messages& messages, errc code) {
  batch_.in_flight += messages.size();
  for (const auto& message : messages) confirm(message.key, code);
}

/// Tells the source that the message has arrived, or why it stays.
void MessageMover::confirm(const engine::MovingRow::Key& key, errc code) {
  if (replica_.is_stopped()) return void(--batch_.in_flight);
  const auto moved = make_command(engine::Moved{key.queue, key.target, key.transfer, code});
  moved->on_outcome = unless_reset([this](const CommandRequest&) { --batch_.in_flight; });
  shard_.intake.push(moved, move_bytes);
}

}  // namespace peerq::node
