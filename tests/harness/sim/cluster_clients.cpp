#include "harness/sim/cluster_clients.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "harness/history/checkers.hpp"
#include "peerq/engine/commands/spread_ids.hpp"

namespace peerq::test {

using history::Kind;
using history::Operation;
using history::Outcome;

namespace {

Milliseconds up_to(testkit::SimScheduler& scheduler, Milliseconds most) {
  return Milliseconds(scheduler.below(static_cast<std::uint64_t>(most.count()) + 1));
}

}  // namespace

// ClusterWorld

detail::QueueHandle ClusterWorld::handle_of(const Queue& queue) {
  detail::QueueHandle out = *detail::Access::handle(queue);
  out.node = nullptr;
  return out;
}

void ClusterWorld::add(const Queue& queue) {
  const auto added = queues_.emplace(queue.name(), handle_of(queue)).first;
  has_spread_queues_ = has_spread_queues_ || engine::is_spread(added->second.id);
}

std::optional<Queue> ClusterWorld::queue(std::size_t peer, const std::string& name, Milliseconds timeout) {
  if (!cluster_->runs(peer)) return std::nullopt;
  return queue(cluster_->node(peer), name, timeout);
}

Queue ClusterWorld::queue(const QueueService& service, const std::string& name, Milliseconds timeout) const {
  auto handle = std::make_shared<detail::QueueHandle>(queues_.at(name));
  handle->node = detail::Access::state(service);
  handle->timeout = timeout;
  return detail::Access::queue(std::move(handle));
}

std::optional<std::size_t> ClusterWorld::serving() const {
  for (std::size_t peer = 0; peer < cluster_->size(); ++peer) {
    if (cluster_->serves(peer) && !cluster_->is_paused(peer)) return peer;
  }
  return std::nullopt;
}

void ClusterWorld::report(history::Invariant invariant, const history::Findings& findings) {
  Tally& tally = tallies_.at(static_cast<std::size_t>(invariant));
  tally.checked += findings.checked;
  tally.undecided += findings.undecided;
  for (const auto& one : findings.violations) violation(name_of(one.invariant) + ": " + one.what);
}

Operation granted(Operation asked, const Delivery& delivery) {
  asked.message = to_string(delivery.id());
  asked.attempt = delivery.attempt();
  asked.receive_count = delivery.receive_count();
  asked.lease_ms = cluster_lease.count();
  asked.source = delivery.failure().source;
  asked.body = history::read_body(delivery.bytes());
  asked.body_bad = !asked.body;
  return asked;
}

bool is_of_failover(const Error& error) noexcept {
  switch (error.code) {
    case errc::corrupt: return error.detail == simulated_damage;
    case errc::no_quorum:
    case errc::unreachable:
    case errc::closed:
    case errc::timeout:
    case errc::cancelled:
    case errc::outcome_unknown:
    case errc::storage_full:
    case errc::node_failed: return true;
    default: return false;
  }
}

// ClusterClient

ClusterClient::ClusterClient(ClusterWorld& world, std::uint32_t number, const Client* remote)
    : world_(world), number_(number), remote_(remote), peer_(number % world.cluster().size()) {}

void ClusterClient::rest() {
  if (world_.is_ending()) {
    ended_ = true;
    return;
  }
  world_.scheduler().after(up_to(world_.scheduler(), 300ms), [this] {
    if (world_.is_ending()) {
      ended_ = true;
    } else {
      begin();
    }
  });
}

void ClusterClient::retry_soon() {
  peer_ = world_.scheduler().below(world_.cluster().size());
  world_.scheduler().after(1ms + up_to(world_.scheduler(), 30ms), [this] { retry(); });
}

std::optional<Queue> ClusterClient::queue(const std::string& name) {
  const Milliseconds timeout = 500ms + up_to(world_.scheduler(), 5s);
  if (remote_ != nullptr) return world_.queue(*remote_, name, timeout);
  leadership_at_call_ = leadership();
  return world_.queue(peer_, name, timeout);
}

std::optional<std::uint64_t> ClusterClient::leadership() const {
  if (remote_ != nullptr || world_.has_spread_queues() || !world_.cluster().serves(peer_))
    return std::nullopt;
  return world_.cluster().times(peer_, NodeEvent::leading);
}

bool ClusterClient::may_have_been_repeated() const {
  return !leadership_at_call_ || leadership_at_call_ != leadership();
}

Operation ClusterClient::operation(Kind kind, const std::string& queue) {
  Operation out;
  out.process = number_;
  out.number = ++operations_;
  out.kind = kind;
  out.queue = queue;
  out.start_us = world_.now_us();
  return out;
}

/// An operation that may still take effect has no end time.
void ClusterClient::record(Operation operation, Outcome outcome) {
  operation.outcome = outcome;
  if (outcome != Outcome::info) operation.end_us = world_.now_us();
  world_.record(std::move(operation));
}

// ClusterProducer

std::string ClusterProducer::doing() const {
  if (operations_.empty()) return fmt::format("producer {}", number_);
  return fmt::format("producer {} sends {} to {}", number_, operations_.front().body->number,
                     operations_.front().queue);
}

void ClusterProducer::begin() {
  auto& scheduler = world_.scheduler();
  const bool in_line = scheduler.once_in(3);
  const auto way = in_line ? 1 + scheduler.below(2) : scheduler.below(3);
  request_ = way == 2 ? RequestId{session_, ++requests_} : RequestId{};
  is_safe_ = way != 0;
  may_have_happened_ = false;
  operations_.clear();
  messages_.clear();
  for (std::uint64_t left = scheduler.once_in(4) ? 3 : 1; left > 0; --left) {
    const history::BodyTag tag{number_, ++bodies_};
    auto& message = messages_.emplace_back();
    message.body = history::make_body(tag, 64 + scheduler.below(scheduler.once_in(10) ? 8'000 : 400));
    if (way == 1) message.options.deduplication_id = fmt::format("{}-{}", tag.producer, tag.number);
    if (in_line) message.options.group_id = fmt::format("group {}", number_);
    if (!in_line && scheduler.once_in(5)) message.options.delay = up_to(scheduler, 2s);
    operations_.push_back(operation(Kind::send, in_line ? "line" : "work"));
    operations_.back().body = tag;
  }
  retry();
}

void ClusterProducer::retry() {
  const auto to = queue(operations_.front().queue);
  if (!to) return retry_soon();
  sent_to_ = world_.serving();
  to->in(request_).send_each_async(
      messages_, {}, [this](Result<std::vector<Result<Sent>>> sent) { answered(std::move(sent)); });
}

void ClusterProducer::answered(Result<std::vector<Result<Sent>>> sent) {
  // A batch for several parts can fail in some of them (S84). It is then repeated as a whole.
  const auto has_failed = [](const Result<Sent>& one) { return !one && is_of_failover(one.error()); };
  if (sent && world_.has_spread_queues() && std::ranges::any_of(*sent, has_failed))
    sent = Error(errc::outcome_unknown);
  if (!sent) {
    const Error& error = sent.error();
    const bool unknown = error.happened() != Happened::no;
    may_have_happened_ = may_have_happened_ || unknown;
    if (unknown) lost_at_ = sent_to_;
    if (!is_of_failover(error)) world_.violation(doing() + ": " + error.text());
    // The producer gives up only if every attempt is known to have had no effect (I15).
    const bool gives_up = !may_have_happened_ && world_.scheduler().once_in(10);
    if (is_of_failover(error) && (!unknown || is_safe_) && !gives_up) return retry_soon();
    if (gives_up) world_.meet(Sometimes::send_given_up);
    for (auto& one : operations_) record(std::move(one), may_have_happened_ ? Outcome::info : Outcome::fail);
    return rest();
  }
  if (may_have_happened_) {
    world_.meet(Sometimes::send_repeated);
    if (lost_at_ && world_.serving() != lost_at_) world_.meet(Sometimes::send_repeated_at_new_leader);
  }
  for (std::size_t i = 0; i < operations_.size(); ++i) {
    const auto& one = (*sent)[i];
    if (!one) {
      world_.violation(doing() + ", one of a batch: " + one.error().text());
      record(std::move(operations_[i]), Outcome::info);
      continue;
    }
    ++acknowledged_;
    operations_[i].message = to_string(one->id);
    record(std::move(operations_[i]), Outcome::ok);
  }
  operations_.clear();
  rest();
}

// ClusterConsumer

std::string ClusterConsumer::doing() const {
  return fmt::format("consumer {} {} {} ({})", number_, held_.empty() ? "receives from" : "settles of",
                     queue_, name_of(operation_.kind));
}

void ClusterConsumer::begin() {
  auto& scheduler = world_.scheduler();
  const auto dice = scheduler.below(10);
  queue_ = dice < 5 ? "work" : dice < 9 ? "line" : "dead";
  options_ = {};
  // "line" is received one message at a time, so that delivery order within a group is defined.
  if (queue_ != "line") options_.max_messages = static_cast<std::uint32_t>(1 + scheduler.below(8));
  if (!scheduler.once_in(3)) options_.wait = up_to(scheduler, 3s);
  if (scheduler.once_in(4)) options_.attempt_id = fmt::format("{}-{}", number_, ++attempts_);
  begun_us_ = world_.now_us();
  receive();
}

void ClusterConsumer::retry() {
  if (held_.empty()) {
    receive();
  } else {
    settle();
  }
}

void ClusterConsumer::receive() {
  const auto from = queue(queue_);
  if (!from) return retry_soon();
  operation_ = operation(Kind::receive, queue_);
  options_.max_bytes = world_.late_receives().next_tag();
  from->receive_async(options_, [this](Result<std::vector<Delivery>> got) { received(std::move(got)); });
}

void ClusterConsumer::received(Result<std::vector<Delivery>> got) {
  if (!got) {
    if (!is_of_failover(got.error())) world_.violation(doing() + ": " + got.error().text());
    // Over a connection, the leader may have leased messages to it and the answer was lost (S71).
    const bool is_refusal = got.error() == errc::no_quorum || got.error() == errc::timeout;
    record(operation_, is_refusal && !may_have_been_repeated() ? Outcome::fail : Outcome::info);
    if (world_.is_ending()) return rest();
    return retry_soon();
  }
  // If the library repeated it, the leases of its first attempt may have ended meanwhile (S21).
  const bool outlasted_lease = Microseconds(world_.now_us() - operation_.start_us) > cluster_lease * 9 / 10;
  if (outlasted_lease && may_have_been_repeated()) record(operation_, Outcome::info);
  if (may_have_been_repeated())
    world_.late_receives().note_answer(options_.max_bytes, operation_, world_.cluster());
  world_.unseen_receives().note_answer(options_.max_bytes, operation_, !got->empty());
  std::uint32_t part = 0;
  for (const auto& delivery : *got) {
    Operation given = granted(operation_, delivery);
    given.part = part++;
    // An earlier try of this attempt may have got it.
    if (!options_.attempt_id.empty()) given.start_us = begun_us_;
    record(std::move(given), Outcome::ok);
    ++deliveries_;
  }
  held_ = std::move(*got);
  std::reverse(held_.begin(), held_.end());
  settle_next();
}

void ClusterConsumer::settle_next() {
  if (held_.empty()) return rest();
  auto& scheduler = world_.scheduler();
  const auto dice = scheduler.below(100);
  if (dice >= 94) {  // abandon the message
    held_.pop_back();
    return settle_next();
  }
  Kind kind = dice < 70 ? Kind::erase : dice < 78 ? Kind::nack : dice < 84 ? Kind::release : Kind::extend;
  if (dice >= 90 && queue_ == "work") kind = Kind::reject;
  operation_ = operation(kind, queue_);
  operation_.message = to_string(held_.back().id());
  operation_.attempt = held_.back().attempt();
  may_have_happened_ = false;
  // Some settle after the lease has expired.
  if (scheduler.once_in(20)) {
    scheduler.after(up_to(scheduler, 4s), [this] { settle(); });
  } else {
    settle();
  }
}

template <class T>
UniqueFunction<void(Result<std::vector<Result<T>>>)> ClusterConsumer::answer() {
  return [this](Result<std::vector<Result<T>>> results) {
    Settled out;
    if (!results) {
      out.error = results.error();
    } else if (const auto& one = results->front(); !one) {
      out.error = one.error();
    } else if constexpr (std::is_same_v<T, Deleted>) {
      out.already = one->already_gone;
    } else if constexpr (std::is_same_v<T, Returned>) {
      out.already = one->already_returned;
    } else {
      out.granted = one->granted;
    }
    settled(out);
  };
}

void ClusterConsumer::settle() {
  const auto of = queue(queue_);
  if (!of) return retry_soon();
  const std::span<const Delivery> one(&held_.back(), 1);
  switch (operation_.kind) {
    case Kind::nack:
      return of->nack_async(one, {.delay = up_to(world_.scheduler(), 1s), .reason = "again"},
                            answer<Returned>());
    case Kind::release: return of->release_async(one, answer<Returned>());
    case Kind::reject: return of->reject_async(one, "no good", answer<Deleted>());
    case Kind::extend: return of->extend_async(one, cluster_lease, answer<Extended>());
    default: return of->erase_async(one, answer<Deleted>());
  }
}

void ClusterConsumer::settled(const Settled& result) {
  const errc code = result.error.code;
  const Kind kind = operation_.kind;
  if (is_of_failover(result.error)) {
    may_have_happened_ = may_have_happened_ || result.error.happened() != Happened::no;
    return retry_soon();
  }
  const bool is_late =
      code == errc::stale_receipt || code == errc::lease_expired || code == errc::message_not_found;
  if (code != errc::ok && !is_late) world_.violation(doing() + ": " + result.error.text());
  if (code == errc::stale_receipt && kind == Kind::erase) world_.meet(Sometimes::delete_with_stale_receipt);
  // The library repeats a delete without a request number (S34).
  if (kind == Kind::erase && result.already && may_have_been_repeated()) may_have_happened_ = true;
  // After an attempt of unknown outcome, only a success that changed the message is conclusive.
  const bool is_clear = !may_have_happened_ || (code == errc::ok && !result.already);
  operation_.code = code;
  operation_.already_gone = result.already && (kind == Kind::erase || kind == Kind::reject);
  operation_.already_returned = result.already && (kind == Kind::nack || kind == Kind::release);
  operation_.lease_ms = result.granted.count();
  record(operation_, !is_clear ? Outcome::info : code == errc::ok ? Outcome::ok : Outcome::fail);
  const bool keeps = kind == Kind::extend && code == errc::ok && world_.scheduler().once_in(2);
  if (!keeps) held_.pop_back();
  settle_next();
}

}  // namespace peerq::test
