#include "node/shard/message_mover.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "node/shard/corrupt_messages.hpp"
#include "node/shard/placement.hpp"

namespace peerq::node {
namespace {

/// The approximate size of a move in an entry, without its payload.
constexpr std::size_t move_bytes = 512;
constexpr auto arrive_timeout = std::chrono::seconds(5);

/// Returns how many messages from the front of `messages` the target queue can take now. Redriven messages
/// must stay within the target's limits (S39), but dead letters need not (S38).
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

/// Returns how many of the first `count` messages go into one batch. The size of a batch is limited, because
/// its payloads stay in memory until the target has stored them.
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

/// Builds the `Arrive` command for a message. `after` is the transfer number of the previous message in the
/// batch, or 0 for the first message.
///
/// A shard's wall time can lag behind the wall clock (stamper.hpp), and the source and the target may have
/// different lags. This function therefore adds the source's `lag` to the message's times, so that the
/// command carries times of the wall clock.
std::shared_ptr<CommandRequest> make_arrive(const engine::MovingMessage& message, std::uint64_t after,
                                            Milliseconds lag) {
  engine::NoteRow by_clock = message.row.note;
  show_by_clock(by_clock, -lag);
  std::string note;
  engine::encode_row(by_clock, note);
  return make_routed_command(engine::Arrive{.queue = message.key.target,
                                            .id = message.row.id,
                                            .from = message.key.queue,
                                            .transfer = message.key.transfer,
                                            .after = after,
                                            .payload = message.payload.bytes.bytes(),
                                            .own = &message.payload.bytes,
                                            .counted_bytes = message.row.counted_bytes,
                                            .priority = message.row.priority,
                                            .attempt = message.row.attempt,
                                            .first_sent = message.row.first_sent + lag,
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

}  // namespace

void MessageMover::resume() {
  if (replica_.queues != nullptr && replica_.serves) note(replica_.queues->queues_moving());
}

void MessageMover::reset() {
  queues_.clear();
  chains_ = {};
  batches_.clear();
  ++resets_;
}

void MessageMover::advance() {
  if (!can_move()) return;
  for (; !queues_.empty(); queues_.erase(queues_.begin())) {
    const QueueId queue = *queues_.begin();
    for (const QueueId target : replica_.queues->targets_moving(queue))
      chains_.add({queue, target}, context_.now);
  }
  std::erase_if(batches_, [this](const auto& one) {
    if (!one.second.idle()) return false;
    for (const MoveChain chain : one.second.blocked) chains_.unblock(chain, context_.now);
    return true;
  });
  while (const auto chain = chains_.next(context_.now)) {
    if (shard_.stop_if_damaged() || !can_move()) return;
    Batch& batch = batch_for(*chain);
    if (batch.idle()) {
      prepare(batch, *chain);
    } else {
      chains_.block(*chain);
      batch.blocked.push_back(*chain);
    }
  }
  for (auto& [target, batch] : batches_) {
    if (!replica_.is_stopped() && !batch.held.empty() && replica_.durable >= batch.held_until)
      fetch_and_offer(batch);
  }
}

SteadyTime MessageMover::next_turn() const {
  if (!can_move()) return SteadyTime::never();
  const auto unblocks = [](const auto& one) { return one.second.idle() && !one.second.blocked.empty(); };
  return std::ranges::any_of(batches_, unblocks) ? context_.now : chains_.next_at();
}

/// Returns the batch that the chain must use. If the chain has a batch in flight, it keeps that batch, even
/// if its target queue was deleted meanwhile. All target queues that are not in the catalog share one batch.
MessageMover::Batch& MessageMover::batch_for(MoveChain chain) {
  for (auto& [target, batch] : batches_) {
    if (!batch.idle() && batch.chain == chain) return batch;
  }
  const QueuePlace* const place = shard_.view.catalog().find_part(chain.target);
  const std::size_t part = engine::part_of(chain.target);
  if (place == nullptr || part >= place->parts()) return batches_[catalog_shard];
  return batches_[place->spread != nullptr ? place->spread->shards[part] : place->shard];
}

/// Starts the chain's turn: finds out how many of the chain's first messages fit into the target queue, or
/// postpones the chain.
void MessageMover::prepare(Batch& batch, MoveChain chain) {
  PEERQ_ASSERT(batch.idle());
  batch.chain = chain;
  batch.held_until = {};
  batch.returning.reset();
  Messages messages = replica_.queues->moving(chain.queue, chain.target, limits::moves_max);
  if (shard_.stop_if_damaged()) return;
  if (messages.empty()) return chains_.remove(chain);
  if (context_.life.are_moves_paused) return chains_.put_off(chain, context_.now + limits::redrive_pause);
  const Placement placement(context_, shard_.view);
  const QueuePlace* const place = shard_.view.catalog().find_part(chain.target);
  // If the catalog is corrupt or behind, a missing target may not really be deleted. Try again later.
  const bool is_unknown = shard_.view.is_stopped(catalog_shard) || !placement.has_heard_of(chain.target) ||
                          shard_.view.catalog().queues.has_failed();
  chains_.put_off(chain, is_unknown ? context_.now + limits::redrive_pause : context_.now);
  if (is_unknown) return;
  if (place == nullptr) return refuse(batch, messages, errc::queue_deleted);
  if (!placement.reaches(replica_, *place)) return refuse(batch, messages, errc::not_supported);

  batch.target = place->shard;
  batch.in_flight = 1;
  // A target shard in the same store is asked for its capacity first, so that its log gets no messages that
  // it would refuse. A target in another store is offered the messages directly, and its replies tell which
  // of them fit.
  if (context_.is_spread() || place->spread != nullptr) {
    const std::size_t offered =
        is_of_stopped_redrive(*replica_.queues, messages.front()) ? 0 : messages.size();
    return hold(batch, std::move(messages), offered);
  }
  const auto count = [messages](ShardRunner& target) {
    return takes_moves(target) ? std::optional(count_fitting(*target.replica.queues, messages))
                               : std::nullopt;
  };
  shard_.ask(place->shard, count,
             unless_reset([this, &batch, messages](std::optional<std::size_t> fitting) mutable {
               hold(batch, std::move(messages), fitting);
             }));
}

/// Makes a batch of the first `fitting` messages. `fitting` is empty if the target accepts no moves now.
void MessageMover::hold(Batch& batch, Messages messages, std::optional<std::size_t> fitting) {
  batch.in_flight = 0;
  if (!can_move()) return;
  std::size_t count = fitting.value_or(0);
  if (fitting == 0 && is_of_stopped_redrive(*replica_.queues, messages.front())) {
    // The redrive was stopped, but the target may already have stored some of its messages. Offer only the
    // first one: if the target does not have that message, it has none of the later ones.
    count = 1;
    const auto is_of_another = [redrive =
                                    messages.front().row.redrive](const engine::MovingMessage& message) {
      return message.row.redrive != redrive;
    };
    batch.returning.emplace(messages.begin() + 1,
                            std::find_if(messages.begin() + 1, messages.end(), is_of_another));
  }
  if (count == 0) return chains_.put_off(batch.chain, context_.now + limits::redrive_pause);
  messages.resize(count_in_batch(messages, count));
  batch.held = std::move(messages);
  // An interval shard applies an entry before it is durable. After a crash it could forget that the messages
  // are moving, and they would then exist in both queues. Hold the batch until the source's log is durable.
  if (replica_.persistence == Persistence::interval) batch.held_until = replica_.machine->applied();
}

void MessageMover::fetch_and_offer(Batch& batch) {
  Messages messages = std::exchange(batch.held, {});
  batch.in_flight = messages.size();
  if (!has_cold_payload(messages)) return offer(batch, std::move(messages), 0);
  shard_.services.strand.offload(
      port::Lane::helper,
      [messages = std::move(messages)]() mutable {
        auto corrupt = fetch_payloads(messages);
        return std::pair(std::move(messages), std::move(corrupt));
      },
      unless_reset([this, &batch](std::pair<Messages, Result<CorruptPayloads>> fetched) {
        batch.in_flight = 0;
        if (!fetched.second) return shard_.stop(fetched.second.error());
        offer_intact(batch, std::move(fetched.first), *fetched.second);
      }));
}

/// Offers the messages that precede the first corrupt message, which then begins a later batch. If a batch
/// begins with a corrupt message, that message returns to its source queue as if the target had refused it.
void MessageMover::offer_intact(Batch& batch, Messages messages, const CorruptPayloads& corrupt) {
  if (!corrupt.contains(0)) {
    if (!corrupt.empty()) messages.resize(corrupt.begin()->first);
    batch.in_flight = messages.size();
    return offer(batch, std::move(messages), 0);
  }
  if (replica_.is_stopped()) return;
  batch.returning.reset();
  messages.resize(1);
  const engine::QueueConfig* const queue = replica_.queues->config(messages.front().key.queue);
  const Error error =
      corrupt_message_error(queue != nullptr ? queue->name : "", messages.front().row.id, corrupt.at(0));
  if (report_corrupt_message(shard_, error)) refuse(batch, messages, errc::corrupt);
}

/// Offers the messages to the target, in two rounds:
/// 1. The call with `after` = 0 sends only the first message of the batch.
/// 2. Once that message has arrived, a second call sends the rest. Its `after` is the first message's
///    transfer number.
///
/// The first message goes alone because a target that has never seen the chain accepts any transfer number as
/// the start. If a later message arrived first, the target would drop the first message as a duplicate.
void MessageMover::offer(Batch& batch, Messages messages, std::uint64_t after) {
  Messages later;
  if (after == 0) later.assign(messages.begin() + 1, messages.end());
  messages.resize(messages.size() - later.size());
  for (const auto& message : messages) {
    const auto arrive = make_arrive(message, std::exchange(after, message.key.transfer),
                                    Milliseconds(replica_.stamper->lag().total_ms));
    arrive->shard = batch.target;
    arrive->deadline = context_.now + arrive_timeout;
    shard_.call(arrive, unless_reset([this, &batch, key = message.key, later](const Request& ended) {
                  // The target shard may answer that it does not know the queue. That answer is not final,
                  // because the shard may not have been given the queue yet. Only the catalog tells whether
                  // the queue was deleted.
                  const errc code = ended.error.code;
                  const bool is_final =
                      code == errc::ok || code == errc::queue_full || code == errc::not_supported;
                  answered(batch, key, is_final ? std::optional(code) : std::nullopt);
                  if (code == errc::ok && !later.empty()) return offer(batch, later, key.transfer);
                  batch.in_flight -= later.size();
                }));
  }
}

void MessageMover::answered(Batch& batch, const engine::MovingRow::Key& key, std::optional<errc> code) {
  PEERQ_ASSERT(batch.in_flight > 0);
  // Moves are paused while a backup starts. The backup's copy of the target may lack this message, so the
  // message must stay in the source. Ignore the answer, so that the message is offered again later.
  if (context_.life.are_moves_paused) code.reset();
  const auto returning = code ? std::exchange(batch.returning, std::nullopt) : std::nullopt;
  if (returning && code == errc::queue_full) {
    confirm(batch, key, *code);
    return refuse(batch, *returning, *code);
  }
  const MoveChain chain{key.queue, key.target};
  if (code) chains_.reset_backoff(chain);
  if (code == errc::ok) return confirm(batch, key, *code);
  if (code == errc::not_supported) return confirm(batch, key, errc::queue_deleted);
  // The target queue or its disk is full, or the answer was not final. The target then accepts none of the
  // later messages of the batch either, so they are all offered again after a pause.
  chains_.back_off(chain, context_.now);
  --batch.in_flight;
}

void MessageMover::refuse(Batch& batch, const Messages& messages, errc code) {
  batch.in_flight += messages.size();
  for (const auto& message : messages) confirm(batch, message.key, code);
}

/// Proposes `Moved` on the source shard. `code` is `ok` if the message has arrived, and otherwise the reason
/// why the message stays in the source queue.
void MessageMover::confirm(Batch& batch, const engine::MovingRow::Key& key, errc code) {
  if (replica_.is_stopped()) {
    --batch.in_flight;
    return;
  }
  const auto moved = make_command(engine::Moved{key.queue, key.target, key.transfer, code});
  moved->on_outcome = unless_reset([&batch](const CommandRequest&) { --batch.in_flight; });
  shard_.intake.push(moved, move_bytes);
}

}  // namespace peerq::node
