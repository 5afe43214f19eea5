#include "harness/sim/spread/spread_clients.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace peerq::test {

using history::Outcome;

namespace {

Outcome outcome_of(const Error& error) {
  return error == errc::ok ? Outcome::ok : error.happened() == Happened::no ? Outcome::fail : Outcome::info;
}

}  // namespace

// BatchProducer

std::string BatchProducer::doing() const { return fmt::format("batch producer {}", number_); }

void BatchProducer::begin() {
  sends_.clear();
  messages_.clear();
  for (std::uint64_t left = 2 + world_.scheduler().below(2); left > 0; --left) {
    const history::BodyTag tag{number_, ++bodies_};
    messages_.push_back(
        {history::make_body(tag), {.deduplication_id = fmt::format("{}-{}", number_, tag.number)}});
    sends_.push_back(operation(history::Kind::send, "work"));
    sends_.back().body = tag;
  }
  retry();
}

void BatchProducer::retry() {
  const auto to = queue("work");
  if (!to) return retry_soon();
  to->send_each_async(messages_, {},
                      [this](const Result<std::vector<Result<Sent>>>& sent) { answered(sent); });
}

void BatchProducer::answered(const Result<std::vector<Result<Sent>>>& sent) {
  for (std::size_t i = 0; i < sends_.size(); ++i) {
    const Error error = sent ? (*sent)[i].error() : sent.error();
    if (error == errc::ok) sends_[i].message = to_string((*sent)[i]->id);
    if (error != errc::ok && !is_of_failover(error)) world_.violation(doing() + ": " + error.text());
    if (error != errc::ok && sent) world_.meet(Sometimes::batch_failed_in_part);
    record(std::move(sends_[i]), outcome_of(error));
  }
  if (world_.is_ending()) return rest();
  world_.scheduler().after(world_.scheduler().draw({0ms, 500ms}), [this] { rest(); });
}

// LateCaller

void LateCaller::act(const std::vector<std::size_t>& peers) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  const std::size_t peer = peers[scheduler.below(peers.size())];
  if (!world_.cluster().runs(peer) || world_.cluster().is_paused(peer)) return;
  const bool uses_ended = !scheduler.once_in(3);
  if (scheduler.once_in(3)) {
    if (uses_ended && !deleted_.empty()) {
      send_to_deleted(peer);
    } else {
      create_and_delete(peer);
    }
    return;
  }
  if (uses_ended && !ended_.empty()) {
    repeat_send(peer);
  } else {
    send_and_close(peer);
  }
}

bool LateCaller::succeeded(const char* call, const Error& error) {
  if (error != errc::ok && !is_of_failover(error))
    world_.violation(fmt::format("{}: {}", call, error.text()));
  return error == errc::ok;
}

void LateCaller::send_and_close(std::size_t peer) {
  const auto session = world_.cluster().node(peer).open_session();
  if (!succeeded("open_session", session.error())) return;
  const history::BodyTag body{number_, ++calls_};
  history::Operation send{
      .process = number_, .number = calls_, .start_us = world_.now_us(), .queue = "work", .body = body};
  const auto sent = world_.queue(peer, "work", 2s)->in(session->request(1)).send(history::make_body(body));
  send.outcome = outcome_of(sent.error());
  if (send.outcome != Outcome::info) send.end_us = world_.now_us();
  if (sent) send.message = to_string(sent->id);
  world_.record(std::move(send));
  if (succeeded("send", sent.error()) && session->close())
    ended_.push_back({session->request(1), body, sent->id});
}

/// A shard that has not learned of the session's end still answers with the first result.
void LateCaller::repeat_send(std::size_t peer) {
  const EndedRequest& ended = ended_[world_.scheduler().below(ended_.size())];
  const auto sent = world_.queue(peer, "work", 2s)->in(ended.request).send(history::make_body(ended.body));
  if (sent.error() == errc::session_expired) return world_.meet(Sometimes::retry_after_session_refused);
  if (succeeded("repeated send", sent.error()) && sent->id != ended.message)
    world_.violation(fmt::format("I21: the request that stored {} was applied again after its session, as {}",
                                 to_string(ended.message), to_string(sent->id)));
}

void LateCaller::create_and_delete(std::size_t peer) {
  Node& node = world_.cluster().node(peer);
  const std::string name = fmt::format("temporary-{}", ++calls_);
  QueueOptions options;
  options.placement = QueuePlacement::spread;
  options.partitions = 1 + static_cast<std::uint32_t>(world_.scheduler().below(6));
  const auto queue = node.create_queue(name, options);
  if (!succeeded("create_queue", queue.error())) return;
  world_.add(*queue);
  succeeded("send to a new queue", queue->send("first").error());
  if (succeeded("delete_queue", node.delete_queue(name).error())) deleted_.push_back(name);
}

void LateCaller::send_to_deleted(std::size_t peer) {
  const std::string& name = deleted_[world_.scheduler().below(deleted_.size())];
  const auto sent = world_.queue(peer, name, 2s)->send("late");
  if (sent.error() == errc::queue_deleted) return world_.meet(Sometimes::send_to_deleted_queue_refused);
  if (succeeded("send to a deleted queue", sent.error()))
    world_.violation(fmt::format("I21: queue {} takes a message after its deletion", name));
}

}  // namespace peerq::test
