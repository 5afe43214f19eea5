#include "harness/sim/cluster_operator.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <vector>

#include "peerq/dead_letter_search.hpp"

namespace peerq::test {

namespace {

constexpr std::uint64_t coins = 8;
/// The producer number in the coins' bodies.
constexpr std::uint32_t mint = 31;

/// Errors that are not violations: leases expire, queues fill up, and redrives take time.
bool is_usual(const Error& error) noexcept {
  const errc code = error.code;
  return is_of_failover(error) || code == errc::lease_expired || code == errc::stale_receipt ||
         code == errc::message_not_found || code == errc::queue_full || code == errc::in_use;
}

}  // namespace

ClusterOperator::ClusterOperator(ClusterWorld& world)
    : world_(world), admin_workload_(world), random_(world.scheduler().seed() ^ 0x09e7'a70f) {}

const ClusterOperator::Duty& ClusterOperator::draw() {
  static constexpr std::array duties{
      Duty{8, Sometimes::coins_paid, &ClusterOperator::pay},
      Duty{4, Sometimes::coins_rejected, &ClusterOperator::reject},
      Duty{3, Sometimes::coins_redriven, &ClusterOperator::redrive},
      Duty{2, Sometimes::redrive_stopped, &ClusterOperator::stop_redrive},
      Duty{3, Sometimes::coins_kicked, &ClusterOperator::kick},
      Duty{2, Sometimes::coins_released, &ClusterOperator::release},
      Duty{2, Sometimes::queue_purged, &ClusterOperator::purge},
      Duty{2, Sometimes::message_cancelled, &ClusterOperator::cancel},
      Duty{2, Sometimes::queue_updated, &ClusterOperator::update},
      Duty{1, Sometimes::queue_replaced, &ClusterOperator::replace},
      Duty{3, Sometimes::request_answered, &ClusterOperator::ask},
      Duty{3, Sometimes::schedule_run, &ClusterOperator::schedule},
      Duty{2, Sometimes::queue_paused, &ClusterOperator::pause},
      Duty{1, Sometimes::users_changed, &ClusterOperator::change_users},
      Duty{1, Sometimes::leadership_handed_over, &ClusterOperator::hand_over},
      Duty{1, Sometimes::counters_added_up, &ClusterOperator::count},
      Duty{2, Sometimes::stale_state_read, &ClusterOperator::read_stale},
  };
  return drawn(duties, random_());
}

void ClusterOperator::begin(Node& node) {
  try {
    node.create_queue("chest", {.type = QueueType::fifo,
                                .visibility_timeout = cluster_lease,
                                .max_receives = 2,
                                .poison = Poison::skip})
        .value();
    node.create_queue("desk", {.visibility_timeout = cluster_lease}).value();
    node.create_queue("ticks", {.max_messages = 10, .overflow = Overflow::drop_oldest, .retention = 20s})
        .value();
    const Queue purse = node.create_queue("purse", {.visibility_timeout = cluster_lease,
                                                    .max_receives = 2,
                                                    .dead_letter_queue = "gutter",
                                                    .priority_mode = PriorityMode::weighted})
                            .value();
    std::vector<Message> messages(coins);
    for (std::uint64_t i = 0; i < coins; ++i) messages[i].body = history::make_body({mint, i + 1});
    purse.send_each(messages, {.atomic = true}).value();
    admin_workload_.begin(node);
  } catch (const BadResult& bad) {
    world_.violation(std::string("operator, at first: ") + bad.what());
  }
}

void ClusterOperator::act() {
  if (below(3) == 0) return admin_workload_.act();
  const auto& duty = draw();
  const Error error = at_leader(world_, [&](Node& node) {
    resume(node);
    if ((this->*duty.perform)(node)) world_.meet(duty.situation);
  });
  if (error.code != errc::ok && !is_usual(error))
    world_.violation(fmt::format("operator, {}: {}", name_of(duty.situation), error.text()));
}

void ClusterOperator::finish() {
  const auto clear = [this](Node& node) {
    resume(node);
    for (const char* name : {"ticks", "pile"}) {
      const auto deleted = node.delete_queue(name);
      if (!deleted && deleted.error() != errc::queue_not_found) throw BadResult(deleted.error());
    }
  };
  Error error = at_leader(world_, clear);
  for (int tries = 1; error.code != errc::ok && tries < 20; ++tries) {
    world_.scheduler().run_for(500ms);
    error = at_leader(world_, clear);
  }
  if (error.code != errc::ok) world_.violation("operator, in the end: " + error.text());
  admin_workload_.finish();
}

void ClusterOperator::check() {
  std::map<std::uint64_t, std::uint64_t> found;  // 0 = not a coin
  for (std::uint64_t i = 0; i <= coins; ++i) found[i] = 0;
  const Error error = at_leader(world_, [&](Node& node) {
    for (const char* name : {"purse", "chest", "gutter"}) {
      const ListPage page = node.open_queue(name).value().list({.max_messages = limits::page_max}).value();
      for (const MessageSummary& message : page.messages) {
        const auto tag = history::read_body(as_bytes(message.body));
        ++found[tag && tag->producer == mint ? tag->number : 0];
      }
    }
  });
  if (error.code != errc::ok) return world_.violation("operator, looking for coins: " + error.text());
  for (const auto& [coin, times] : found) {
    if (times != (coin == 0 ? 0U : 1U))
      world_.violation(fmt::format("I1: coin {} is there {} times", coin, times));
  }
}

// Coins.

SendOptions ClusterOperator::any_options() {
  SendOptions out;
  out.group_id = fmt::format("pocket {}", below(3));
  out.priority = static_cast<std::uint8_t>(below(limits::priority_count));
  if (below(4) == 0) out.delay = Milliseconds(below(1'000));
  return out;
}

/// Moves coins from one queue to the other in a transaction.
bool ClusterOperator::pay(Node& node) {
  const bool back = below(2) == 0;
  const Queue from = node.open_queue(back ? "chest" : "purse").value();
  const Queue to = node.open_queue(back ? "purse" : "chest").value();
  const auto got = from.receive({.max_messages = 3}).value();
  if (got.empty()) return false;
  Transaction transaction;
  for (const Delivery& coin : got) transaction.erase(coin).send(to, std::string(coin.body()), any_options());
  node.transact(transaction).value();
  return true;
}

/// Coins from "purse" go to "gutter"; "chest" has no dead-letter queue, so its coins are parked.
bool ClusterOperator::reject(Node& node) {
  const Queue from = node.open_queue(below(2) == 0 ? "chest" : "purse").value();
  const auto got = from.receive({.max_messages = 2}).value();
  if (!got.empty()) from.reject(got, "no good").value();
  return !got.empty();
}

bool ClusterOperator::redrive(Node& node) {
  const Queue gutter = node.open_queue("gutter").value();
  if (gutter.redrive_dry_run().value() == 0) return false;
  if (world_.scheduler().seed() % 4 == 3) {
    const auto retried =
        retry_dead_letters(gutter, {.cursor = count_dead_letters(gutter).value().progress.snapshot});
    // A new leader may not know the versions of all peers yet.
    if (retried.error() != errc::not_supported) return retried.value().done != 0;
  }
  gutter.redrive().value();
  return true;
}

/// The redrive is slow enough to be still running when it is stopped.
bool ClusterOperator::stop_redrive(Node& node) {
  const Queue gutter = node.open_queue("gutter").value();
  gutter.redrive({.rate = 2}).value();
  gutter.stop_redrive().value();
  const auto status = gutter.redrive_status().value();
  if (!status || !status->finished) world_.violation("S39: a redrive that was stopped goes on");
  return true;
}

bool ClusterOperator::kick(Node& node) { return node.open_queue("chest").value().kick_all().value() > 0; }

/// Receives from both queues and releases the coins.
bool ClusterOperator::release(Node& node) {
  const std::array queues{WeightedQueue{node.open_queue("purse").value(), 2},
                          WeightedQueue{node.open_queue("chest").value(), 1}};
  const auto got = node.receive_from(queues, {.max_messages = 4}).value();
  for (const Delivery& coin : got) coin.release().value();
  return !got.empty();
}

// The queue "pile": no other client sends to it, and earlier calls have taken effect or never will.

Queue ClusterOperator::pile(Node& node) {
  auto found = node.open_queue("pile");
  if (found || found.error() != errc::queue_not_found) return std::move(found).value();
  return node.create_queue("pile", {.max_messages = 20, .overflow = Overflow::drop_oldest}).value();
}

bool ClusterOperator::purge(Node& node) {
  const Queue queue = pile(node);
  queue.send_each(std::vector<Message>(1 + below(9), Message{.body = "chaff"})).value();
  queue.purge().value();
  if (!queue.list().value().messages.empty()) world_.violation("S8: a purged queue has messages");
  return true;
}

bool ClusterOperator::cancel(Node& node) {
  const Queue queue = pile(node);
  const MessageId id = queue.send("not yet", {.delay = 24h}).value().id;
  queue.cancel(id).value();
  if (queue.get(id)) world_.violation("S66: a cancelled message is there");
  return true;
}

bool ClusterOperator::update(Node& node) {
  const Queue queue = pile(node);
  QueueOptions options{.max_messages = 5 + below(20), .time_to_live = Milliseconds(1 + below(2'000))};
  if (below(2) == 0) options.overflow = Overflow::drop_oldest;
  options.tags["turn"] = std::to_string(random_());
  node.update_queue("pile", options).value();
  if (queue.options().value().tags != options.tags) world_.violation("S9: an update is not there");
  return true;
}

/// Replaces the queue with a new one of the same name.
bool ClusterOperator::replace(Node& node) {
  const Queue old = pile(node);
  node.delete_queue("pile").value();
  if (old.send("late")) world_.violation("S7: a deleted queue takes messages");
  if (pile(node).statistics().value().sent != 0)
    world_.violation("S7: a new queue has messages of the old one");
  return true;
}

// Others.

/// Sends a request and answers it, along with any earlier ones.
bool ClusterOperator::ask(Node& node) {
  const auto answer = [](const MessageId& question) { return "answer to " + to_string(question); };
  const Queue desk = node.open_queue("desk").value();
  const MessageId id = desk.send_request("question", {.timeout = 3s}).value().id;
  for (const Delivery& question : desk.receive({.max_messages = 10}).value())
    question.done(answer(question.id())).value();
  const RequestOutcome outcome = desk.outcome(id, {.timeout = 1s}).value();
  if (outcome.ok() && outcome.result != answer(id))
    world_.violation("S77: a request has the outcome of another one");
  return outcome.ok();
}

bool ClusterOperator::schedule(Node& node) {
  const Queue ticks = node.open_queue("ticks").value();
  const bool is_set = below(4) != 0;
  if (is_set) {
    ticks.put_schedule("tick", {.specification = "every 1s", .body = "tick"}).value();
  } else {
    ticks.remove_schedule("tick").value();
  }
  const auto there = ticks.schedules().value();
  if (there.size() != (is_set ? 1 : 0)) world_.violation("S79: a schedule is not as it was set");
  return !there.empty() && there.front().sent > 0;
}

/// The pause lasts until the operator's next action.
bool ClusterOperator::pause(Node& node) {
  const Queue work = node.open_queue("work").value();
  const Queue line = node.open_queue("line").value();
  is_paused_ = true;  // even if the calls fail
  line.pause_group("group 1").value();
  work.pause().value();
  return true;
}

void ClusterOperator::resume(Node& node) {
  if (!is_paused_) return;
  node.open_queue("line").value().resume_group("group 1").value();
  node.open_queue("work").value().resume().value();
  is_paused_ = false;
}

bool ClusterOperator::change_users(Node& node) {
  const auto removed = node.remove_user("guest");
  if (!removed && removed.error() != errc::user_not_found) throw BadResult(removed.error());
  node.add_user("guest").value();
  node.grant("guest", "work", Right::look | Right::send).value();
  node.revoke("guest", "work", Right::send).value();
  const auto users = node.list_users().value();
  const std::map<std::string, Rights> wanted{{"work", Right::look}};
  const auto is_guest = [&](const UserDescription& user) {
    return user.name == "guest" && user.rights == wanted;
  };
  if (users.size() != remote_users.size() + 1 || std::none_of(users.begin(), users.end(), is_guest))
    world_.violation("a user has other rights than he was given");
  return true;
}

bool ClusterOperator::hand_over(Node& node) {
  const auto handed = node.transfer_leadership(1 + below(world_.cluster().size()));
  if (!handed && handed.error() == errc::invalid_argument) return false;  // not a member, or a learner
  handed.value();
  return true;
}

/// In every queue, each message that arrived is either present or counted as removed.
bool ClusterOperator::count(Node& node) {
  for (const QueueDescription& one : node.list_queues().value()) {
    if (one.options.durability != Durability::sync) continue;  // only its home peer has the counters
    const QueueStatistics now = node.open_queue(one.name).value().statistics().value();
    const auto there = now.ready + now.delayed + now.in_flight + now.parked + now.moving;
    const auto gone = now.deleted + now.expired + now.dead_lettered + now.purged + now.cancelled +
                      now.dropped + now.redriven;
    if (now.sent + now.arrived != there + gone)
      world_.violation(fmt::format("the counters of {} do not add up", one.name));
  }
  return true;
}

/// Reads the local state of a random peer, which may be partitioned.
bool ClusterOperator::read_stale(Node& /*node*/) {
  const std::size_t peer = below(world_.cluster().size());
  const auto work = world_.queue(peer, "work", 1s);
  if (!work || world_.cluster().is_paused(peer)) return false;
  const auto page = work->list({.max_messages = 10, .stale_ok = true});
  // The peer has not applied its creation yet.
  if (!page && page.error() == errc::queue_deleted) return false;
  // A follower may not have caught up since its restart.
  if (!page && page.error() == errc::no_quorum && !world_.cluster().serves(peer)) return false;
  for (const MessageSummary& message : page.value().messages) {
    if (!history::read_body(as_bytes(message.body)))
      world_.violation("I2: a peer shows a body that nobody sent");
  }
  return !page->messages.empty();
}

}  // namespace peerq::test
