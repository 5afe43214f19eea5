#include "harness/sim/spread/session_producer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::test {

std::string SessionProducer::doing() const {
  if (call_ == nullptr) return fmt::format("producer {}", number_);
  return fmt::format("producer {} {} request {} to {}", number_, call_->ids.empty() ? "sends" : "repeats",
                     call_->number, call_->queue);
}

void SessionProducer::begin() {
  if (!calls_.empty() && world_.scheduler().once_in(6)) {
    call_ = &calls_[world_.scheduler().below(calls_.size())];
  } else {
    begin_new_call();
  }
  retry();
}

/// A batch of 18 is divided between two parts even if its messages have no key.
void SessionProducer::begin_new_call() {
  testkit::SimScheduler& scheduler = world_.scheduler();
  const bool in_line = scheduler.once_in(3);
  const std::uint64_t number = calls_.empty() ? 1 : calls_.back().number + 1;
  if (calls_.size() == limits::session_window / 2) calls_.pop_front();
  calls_.push_back({.queue = in_line ? "line" : "work", .number = number});
  call_ = &calls_.back();
  const std::size_t count = !in_line && scheduler.once_in(30) ? 18 : scheduler.once_in(5) ? 3 : 1;
  const bool has_keys = count <= 3 && scheduler.once_in(2);
  sends_.clear();
  while (sends_.size() < count) {
    const history::BodyTag tag{number_, ++bodies_};
    Message& message = call_->messages.emplace_back();
    message.body = history::make_body(tag, 64 + scheduler.below(scheduler.once_in(10) ? 8'000 : 400));
    if (in_line) message.options.group_id = fmt::format("group {}", number_);
    if (!in_line && scheduler.once_in(5)) message.options.delay = Milliseconds(scheduler.below(2'000));
    // A standard queue on several shards takes no message with both kinds of key.
    if (has_keys && !in_line && scheduler.once_in(3)) {
      message.options.group_id = fmt::format("group {}", scheduler.below(8));
    } else if (has_keys) {
      message.options.deduplication_id = draw_deduplication_id(call_->queue);
    }
    sends_.push_back(operation(history::Kind::send, call_->queue));
    sends_.back().body = tag;
  }
}

/// Half of the ids are new. Most of the others were used within the window.
std::string SessionProducer::draw_deduplication_id(const std::string& queue) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  std::uint64_t& used = ids_used_[queue];
  const bool is_new = used == 0 || scheduler.once_in(2);
  const std::uint64_t reach = scheduler.once_in(6) ? used : std::min<std::uint64_t>(used, 3);
  return fmt::format("{} {}-{}", queue, number_, is_new ? ++used : used - scheduler.below(reach));
}

void SessionProducer::retry() {
  const auto to = queue(call_->queue);
  if (!to) return retry_soon();
  to->in({session_, call_->number})
      .send_each_async(call_->messages, {},
                       [this](const Result<std::vector<Result<Sent>>>& sent) { answered(sent); });
}

/// A batch that has failed in some parts is repeated as a whole (S84).
void SessionProducer::answered(const Result<std::vector<Result<Sent>>>& sent) {
  Error error = sent.error();
  for (std::size_t i = 0; sent && i < sent->size() && error == errc::ok; ++i) error = (*sent)[i].error();
  if (is_of_failover(error)) return retry_soon();
  if (error != errc::ok) {
    world_.violation(doing() + ": " + error.text());
  } else {
    if (call_->ids.empty()) {
      take_first_answer(*sent);
    } else {
      check_repeat(*sent);
    }
  }
  rest();
}

/// The body of a duplicate stays out of the history, so its delivery would be a violation (I2).
void SessionProducer::take_first_answer(const std::vector<Result<Sent>>& sent) {
  call_->seals = watch_.seals_of(call_->queue);
  for (std::size_t i = 0; i < sent.size(); ++i) {
    call_->ids.push_back(sent[i]->id);
    sends_[i].message = to_string(sent[i]->id);
    const std::string& id = call_->messages[i].options.deduplication_id;
    if (!id.empty())
      take_keyed_answer({id, sends_[i].start_us, world_.now_us(), sends_[i].message}, *sent[i]);
    if (!sent[i]->deduplicated) record(std::move(sends_[i]), history::Outcome::ok);
  }
}

void SessionProducer::take_keyed_answer(history::KeyedSend send, const Sent& sent) {
  if (!sent.deduplicated) made_[send.message] = keyed_sends_.size();
  if (const auto first = made_.find(send.message);
      sent.deduplicated && first != made_.end() && keyed_seals_[first->second] < call_->seals)
    world_.meet(Sometimes::duplicate_found_across_seal);
  keyed_sends_.push_back(std::move(send));
  keyed_seals_.push_back(call_->seals);
}

void SessionProducer::check_repeat(const std::vector<Result<Sent>>& sent) {
  for (std::size_t i = 0; i < sent.size(); ++i) {
    if (sent[i]->id == call_->ids[i]) continue;
    return world_.violation(fmt::format("S18: {}, and gets {} instead of {}", doing(), to_string(sent[i]->id),
                                        to_string(call_->ids[i])));
  }
  if (call_->seals < watch_.seals_of(call_->queue)) world_.meet(Sometimes::request_repeated_across_seal);
}

void SessionProducer::check(const history::DeduplicationWindow& window) {
  world_.report(history::Invariant::i7, history::check_deduplication(keyed_sends_, made_, window));
}

}  // namespace peerq::test
