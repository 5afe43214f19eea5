#include "harness/sim/admin_workload.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace peerq::test {

using namespace std::chrono_literals;

namespace {

constexpr std::uint32_t most_in_flight = 2;
constexpr RateLimit slow_rate{.per_second_thousandths = 2'000, .burst = 3};
constexpr std::uint64_t dock_capacity = 2;
/// Longer than any run, so only the end of its session releases such a lease.
constexpr Milliseconds long_lease = 12h;

/// Simulations start at 22:13, and wall clocks are off by at most an hour.
QueueOptions closed_now() {
  return {.visibility_timeout = cluster_lease,
          .windows = {{.from = std::chrono::minutes(600), .to = std::chrono::minutes(601)}}};
}

/// Full queues and expired sessions are normal in this workload.
bool is_expected(const Error& error) noexcept {
  const errc code = error.code;
  return is_of_failover(error) || code == errc::queue_full || code == errc::session_expired;
}

bool has(const Explanation& explanation, HoldKind kind) {
  return std::any_of(explanation.holds.begin(), explanation.holds.end(),
                     [kind](const Hold& hold) { return hold.kind == kind; });
}

}  // namespace

AdminWorkload::AdminWorkload(ClusterWorld& world)
    : world_(world), random_(world.scheduler().seed() ^ 0x57e3'a12d) {}

const AdminWorkload::Duty& AdminWorkload::draw() {
  static constexpr std::array duties{
      Duty{3, Sometimes::message_taken_at_once, &AdminWorkload::take_at_once},
      Duty{2, Sometimes::group_parked, &AdminWorkload::park_group},
      Duty{2, Sometimes::window_closed, &AdminWorkload::close_window},
      Duty{2, Sometimes::deliveries_limited, &AdminWorkload::limit},
      Duty{2, Sometimes::sender_waited, &AdminWorkload::wait_for_room},
      Duty{2, Sometimes::bound_lease_ended, &AdminWorkload::end_session},
      Duty{3, Sometimes::home_asked, &AdminWorkload::ask_home},
      Duty{1, Sometimes::peer_drained, &AdminWorkload::drain},
  };
  return drawn(duties, random_());
}

void AdminWorkload::begin(Node& node) {
  const auto small = [](QueueOptions options) {
    options.max_messages = 20;
    options.overflow = Overflow::drop_oldest;
    return options;
  };
  node.create_queue("till", small({.visibility_timeout = cluster_lease})).value();
  node.create_queue("booth", {.type = QueueType::fifo, .visibility_timeout = cluster_lease}).value();
  node.create_queue("gate", {.visibility_timeout = cluster_lease}).value();
  limited_since_ = world_.scheduler().now();
  node.create_queue(
          "turnstile",
          small({.visibility_timeout = cluster_lease, .max_in_flight = most_in_flight, .rate = slow_rate}))
      .value();
  node.create_queue("dock", {.max_messages = dock_capacity, .overflow = Overflow::block}).value();
  node.create_queue("letters", small({.visibility_timeout = long_lease})).value();
  // These are stored only on the peer that creates them.
  const Queue ledger = node.create_queue("ledger", {.durability = Durability::interval}).value();
  const Queue slate = node.create_queue("slate", {.durability = Durability::memory}).value();
  home_ = ledger.options().value().home - 1;
  world_.add(ledger);
  world_.add(slate);
}

void AdminWorkload::judge(std::string_view doing, const Error& error) {
  if (error.code != errc::ok && !is_expected(error))
    world_.violation(fmt::format("admin workload, {}: {}", doing, error.text()));
}

void AdminWorkload::act() {
  const auto& duty = draw();
  judge(name_of(duty.situation), at_leader(world_, [&](Node& node) {
          resume(node);
          if ((this->*duty.perform)(node)) world_.meet(duty.situation);
        }));
  // Resume the peer soon: a drained peer would delay the first commit after healing.
  for (int tries = 0; drained_ != 0 && tries < 5; ++tries) {
    world_.scheduler().run_for(200ms);
    judge("resuming a peer", at_leader(world_, [this](Node& node) { resume(node); }));
  }
}

void AdminWorkload::finish() {
  bool is_over = false;
  for (int tries = 0; !is_over && tries < 60; ++tries) {
    if (tries > 0) world_.scheduler().run_for(500ms);
    judge("in the end", at_leader(world_, [&](Node& node) {
            resume(node);
            is_over = have_sessions_ended(node);
          }));
  }
  if (!is_over) world_.violation("S70, S77: a session has ended, and its leases or replies are there");
}

/// Sessions left open by an unanswered call expire, which releases their leases and reply queues.
bool AdminWorkload::have_sessions_ended(Node& node) {
  for (const MessageSummary& one : node.open_queue("till").value().list().value().messages) {
    if (taken_.contains(one.id)) world_.violation("S69: a message that was received and deleted is there");
  }
  return node.open_queue("letters").value().statistics().value().in_flight == 0 &&
         node.list_queues({.prefix = "_sys.reply."}).value().empty();
}

// Queue operations and delivery limits.

bool AdminWorkload::take_at_once(Node& node) {
  const Queue till = node.open_queue("till").value();
  till.send_each(std::vector<Message>(1 + below(4), Message{.body = "change"})).value();
  const auto got =
      till.receive_and_delete({.max_messages = static_cast<std::uint32_t>(1 + below(4))}).value();
  for (const Delivery& one : got) {
    if (!taken_.insert(one.id()).second)
      world_.violation("S69: a message that was received and deleted is handed out again");
  }
  return !got.empty();
}

bool AdminWorkload::park_group(Node& node) {
  const Queue booth = node.open_queue("booth").value();
  const std::string group = fmt::format("turn {}", ++turns_);
  const MessageId id = booth.send("parked", {.group_id = group}).value().id;
  booth.park_group(group).value();
  for (const Delivery& one : booth.receive({.max_messages = 10}).value()) {
    if (one.id() == id) world_.violation("S45: a parked group gives out a message");
  }
  if (!has(booth.explain(id).value(), HoldKind::group_parked))
    world_.violation("S45: what is parked with its group is explained by something else");
  const auto groups =
      booth.list_groups({.state = GroupState::parked, .max_groups = limits::page_max}).value().groups;
  if (std::none_of(groups.begin(), groups.end(), [&](const auto& one) { return one.group_id == group; }))
    world_.violation("S45: a parked group is not listed");
  const auto shown = booth.peek(limits::page_max).value();
  if (std::none_of(shown.begin(), shown.end(), [&](const auto& one) { return one.id == id; }))
    world_.violation("S28: a ready message is not shown");
  booth.resume_parked_group(group).value();
  const auto got = booth.receive_and_delete({.max_messages = limits::batch_max}).value();
  if (std::none_of(got.begin(), got.end(), [&](const Delivery& one) { return one.id() == id; }))
    world_.violation("S45: a group that was resumed does not give out its message");
  return true;
}

bool AdminWorkload::close_window(Node& node) {
  const Queue gate = node.open_queue("gate").value();
  const MessageId id = gate.send("too late").value().id;
  node.update_queue("gate", closed_now()).value();
  if (!gate.receive().value().empty()) world_.violation("S78: a message is handed out outside of the window");
  if (!has(gate.explain(id).value(), HoldKind::window_closed))
    world_.violation("S78: a closed window is not what holds a message");
  node.update_queue("gate", QueueOptions{.visibility_timeout = cluster_lease}).value();
  gate.purge().value();
  return true;
}

bool AdminWorkload::limit(Node& node) {
  const Queue turnstile = node.open_queue("turnstile").value();
  const MessageId id = turnstile.send("next").value().id;
  turnstile.send_each(std::vector<Message>(3, Message{.body = "next"})).value();
  const auto got = turnstile.receive({.max_messages = 10}).value();
  const QueueStatistics now = turnstile.statistics().value();
  if (got.size() > most_in_flight || now.in_flight > most_in_flight)
    world_.violation("S24: more is in flight than the cap allows");
  // Lease time stops without a leader and never runs faster than a clock. Allow one more for rounding.
  const auto ms = std::chrono::duration_cast<Milliseconds>(world_.scheduler().now() - limited_since_).count();
  const auto tokens = static_cast<std::uint64_t>(ms) * slow_rate.per_second_thousandths / 1'000'000;
  if (now.received > slow_rate.burst + tokens + 1)
    world_.violation("S30: more is handed out than the rate allows");
  const Explanation explanation = turnstile.explain(id).value();
  for (const Hold& hold : explanation.holds) {
    if (hold.kind != HoldKind::in_flight_cap && hold.kind != HoldKind::rate &&
        hold.kind != HoldKind::in_flight)
      world_.violation("S24: a message is held by what its queue does not have: " + to_string(explanation));
  }
  if (!got.empty() && below(2) == 0) turnstile.erase(got).value();
  return !explanation.holds.empty();
}

/// Fills the queue, then frees capacity for a blocked sender.
bool AdminWorkload::wait_for_room(Node& node) {
  const Queue dock = node.open_queue("dock").value();
  for (const auto& one : dock.send_each(std::vector<Message>(dock_capacity + 1), {.timeout = 50ms}).value()) {
    if (!one) judge("filling a queue", one.error());
  }
  const QueueStatistics now = dock.statistics().value();
  if (now.ready + now.in_flight > dock_capacity) world_.violation("S15: a queue holds more than it may");
  const auto late = std::make_shared<std::optional<Result<Sent>>>();
  dock.send_async("late", {.timeout = 2s}, [late](Result<Sent> sent) { *late = std::move(sent); });
  dock.receive_and_delete({.max_messages = dock_capacity}).value();
  auto& scheduler = world_.scheduler();
  // Its peer may be paused for a while.
  if (!scheduler.run_until([&] { return late->has_value(); }, scheduler.now() + 20s)) {
    world_.violation("S15: a sender waiting for capacity got no reply");
    return false;
  }
  (*late)->value();
  return now.ready == dock_capacity;
}

// Sessions.

/// Closes a session that has bound leases and a reply queue.
bool AdminWorkload::end_session(Node& node) {
  const Queue letters = node.open_queue("letters").value();
  const Session session = node.open_session({.idle = 10s}).value();
  const std::string name = to_string(session.id());
  const Queue replies = session.reply_queue().value();
  const SendOptions options{.reply_to = replies.name(), .correlation_id = name};
  letters.send_each(std::vector<Message>(2, {.body = "letter", .options = options})).value();
  const auto got =
      letters.in(session.request(1)).receive({.max_messages = 10, .bind_to_session = true}).value();
  if (got.empty()) return false;
  const auto own = std::find_if(got.begin(), got.end(),
                                [&](const Delivery& letter) { return letter.correlation_id() == name; });
  if (own != got.end()) own->reply("reply").value();
  for (const Delivery& reply : replies.receive_and_delete({.max_messages = 10}).value()) {
    if (reply.body() != "reply" || reply.correlation_id() != name)
      world_.violation("S77: a session has a reply that is not its own");
  }
  got.front().erase().value();
  const auto closed = session.close();
  if (!closed && closed.error() != errc::session_expired) throw BadResult(closed.error());
  const auto left = letters.get(got.back().id());
  if (left && left->status == MessageStatus::in_flight)
    world_.violation("S70: a lease outlives the session that it is bound to");
  return left.has_value();
}

// Peers.

/// These queues are not replicated. A crash may lose messages, but never only part of an atomic batch.
bool AdminWorkload::ask_home(Node& /*node*/) {
  const bool is_written = below(2) == 0;
  const auto queue = world_.queue(home_, is_written ? "ledger" : "slate", 1s);
  if (!queue || world_.cluster().is_paused(home_)) return false;
  const std::string body = fmt::format("turn {}", ++turns_);
  const std::uint64_t count = batches_[body] = 2 + below(4);
  const auto sent = queue->send_each(std::vector<Message>(count, {.body = body}), {.atomic = true}).value();
  for (const auto& one : sent) {
    // A memory queue may reuse ids after the wall clock was set back.
    if (!ids_at_home_.insert(one.value().id).second && is_written)
      world_.violation("S58: an id is given a second time");
  }
  std::map<std::string, std::uint64_t, std::less<>> found{{body, 0}};
  const auto page = queue->list({.max_messages = limits::page_max}).value();
  for (const MessageSummary& one : page.messages) ++found[one.body];
  for (const auto& [one, times] : found) {
    if (times != batches_[one])
      world_.violation(fmt::format("S82: of {} messages sent together {} are there", batches_[one], times));
  }
  if (page.messages.size() > 50) queue->purge().value();
  return true;
}

bool AdminWorkload::drain(Node& node) {
  const std::uint64_t peer = 1 + below(world_.cluster().size());
  const auto drained = node.drain_peer(peer);
  if (!drained && drained.error() == errc::invalid_argument) return false;  // not joined yet, or removed
  drained_ = peer;
  drained.value();
  return true;
}

void AdminWorkload::resume(Node& node) {
  if (drained_ == 0) return;
  const auto resumed = node.drain_peer(drained_, false);
  if (!resumed && resumed.error() != errc::invalid_argument) throw BadResult(resumed.error());
  drained_ = 0;
}

}  // namespace peerq::test
