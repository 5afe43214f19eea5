#include "workload.hpp"

#include <filesystem>
#include <future>
#include <memory>
#include <thread>
#include <vector>

#include "clocks.hpp"
#include "support/failing_allocations.hpp"

namespace peerq::progress {

namespace {

using namespace std::chrono_literals;

QueueOptions options_of(QueueKind kind) {
  switch (kind) {
    case QueueKind::work: return {.retention = 14 * 24h, .max_receives = 3, .dead_letter_queue = "dead"};
    case QueueKind::fifo: return {.type = QueueType::fifo, .max_receives = 4, .poison = Poison::skip};
    case QueueKind::spread: return {.partitions = 2, .placement = QueuePlacement::spread};
    case QueueKind::interval:
      return {.durability = Durability::interval, .max_receives = 2, .dead_letter_queue = "dead"};
    case QueueKind::memory: return {.durability = Durability::memory, .max_messages = 2'000};
    case QueueKind::dead: return {};
  }
  return {};
}

/// What one operation works with.
struct Step {
  CheckedNode& checked;
  Node& node;
  Ledger& ledger;
  test::Random& random;
  QueueKind kind;
  Queue queue;
  const std::string& backup_directory;

  /// A call that may be refused for lack of space, and whose result does not matter.
  template <class Function>
  void attempt(const char* name, Function function) {
    (void)checked.call(name, Space::needed, function);
  }
  /// A call that must work on a full disk.
  template <class Function>
  void require(const char* name, Function function) {
    (void)checked.call(name, Space::not_needed, function);
  }
  template <class T>
  T pick(std::initializer_list<T> values) {
    return values.begin()[random.below(values.size())];
  }
  Milliseconds duration() { return pick<Milliseconds>({1ms, 20ms, 5s, 1min, 5min, 10min}); }
  std::string reason() { return std::string(pick<std::size_t>({0, 0, 20, 1'000}), 'r'); }
  std::string managed_group() { return fmt::format("g{}", random.below(managed_group_count)); }
  bool can_send() const noexcept { return kind != QueueKind::dead && !ledger.is_full(); }
};

/// What the messages of a batch have in common.
struct Shape {
  std::size_t size = 0;
  std::uint64_t groups = 0;
  bool has_deduplication_id = false;
  std::optional<Milliseconds> delay = {};
};

Shape random_shape(Step& step) {
  Shape shape = {.size = step.pick<std::size_t>({8, 100, 100, 100, 1'000, 5'000, 40'000})};
  if (step.kind == QueueKind::fifo || step.random.chance(1, 4))
    shape.groups = step.pick({managed_group_count, group_count});
  shape.has_deduplication_id = step.kind != QueueKind::spread && step.random.chance(1, 4);
  if (step.random.chance(1, 6)) shape.delay = step.duration();
  return shape;
}

std::vector<Message> make_messages(Step& step, const Shape& shape, std::size_t count) {
  std::vector<Message> messages(count);
  for (Message& message : messages) {
    message.body = step.ledger.add(step.kind, shape.size);
    message.options.delay = shape.delay;
    if (shape.groups != 0) message.options.group_id = fmt::format("g{}", step.random.below(shape.groups));
    if (shape.has_deduplication_id) message.options.deduplication_id = message.body.substr(0, 8);
  }
  return messages;
}

Message make_message(Step& step) { return make_messages(step, random_shape(step), 1).front(); }

std::vector<Delivery> receive_some(Step& step, std::uint32_t most) {
  return step.checked.receive(step.queue, {.max_messages = most, .visibility_timeout = step.duration()});
}

void send_one(Step& step) {
  if (!step.can_send()) return;
  const Message message = make_message(step);
  const auto sent = step.checked.call("send", Space::needed,
                                      [&] { return step.queue.send(message.body, message.options); });
  step.ledger.sent(message.body, sent.error().code);
}

void send_batch(Step& step) {
  if (!step.can_send()) return;
  const auto messages = make_messages(step, random_shape(step), 1 + step.random.below(40));
  if (step.random.chance(3, 4)) {
    step.checked.send(step.queue, messages);
    return;
  }
  const auto sent =
      step.checked.call("send_all", Space::needed, [&] { return step.queue.send_all(messages); });
  for (const Message& message : messages) step.ledger.sent(message.body, sent.error().code);
}

void send_without_blocking(Step& step) {
  if (!step.can_send()) return;
  const Message message = make_message(step);
  const auto promise = std::make_shared<std::promise<Result<Sent>>>();
  const auto sent = step.checked.call("send_async", Space::needed, [&] {
    step.queue.send_async(message.body, message.options,
                          [promise](Result<Sent> result) { promise->set_value(std::move(result)); });
    return promise->get_future().get();
  });
  step.ledger.sent(message.body, sent.error().code);
}

void send_until_refused(Step& step) {
  const Shape shape = random_shape(step);
  std::size_t count = std::min<std::size_t>(1'000, 400'000 / shape.size);
  for (int batch = 0; batch < 30 && count > 0 && step.can_send(); ++batch) {
    if (step.checked.send(step.queue, make_messages(step, shape, count)) < count) count /= 8;
  }
}

enum class Settlement : std::uint8_t { erase, nack, release, reject, extend, keep, count };

Settlement random_settlement(Step& step) {
  return static_cast<Settlement>(step.random.below(static_cast<std::uint64_t>(Settlement::count)));
}

void settle(Step& step, std::span<const Delivery> batch, Settlement settlement, const NackOptions& options) {
  if (batch.empty() || settlement == Settlement::keep) return;
  if (settlement == Settlement::erase) return step.checked.erase(step.queue, batch);
  for (const Delivery& delivery : batch) step.ledger.may_return(delivery.body());
  const Queue& queue = step.queue;
  if (settlement == Settlement::nack) step.attempt("nack", [&] { return queue.nack(batch, options); });
  if (settlement == Settlement::release) step.attempt("release", [&] { return queue.release(batch); });
  if (settlement == Settlement::reject)
    step.attempt("reject", [&] { return queue.reject(batch, options.reason); });
  if (settlement == Settlement::extend)
    step.attempt("extend", [&] { return queue.extend(batch, options.delay.value()); });
}

void receive_and_settle(Step& step) {
  const auto batch = receive_some(step, step.pick<std::uint32_t>({1, 10, 200}));
  const Settlement settlement = random_settlement(step);
  settle(step, batch, settlement, {.delay = step.duration(), .reason = step.reason()});
}

/// Treats a whole backlog alike, as a consumer does whose database is down.
void settle_backlog(Step& step) {
  const Settlement settlement = step.random.chance(1, 2) ? Settlement::nack : random_settlement(step);
  const NackOptions options = {.delay = 5min, .reason = step.reason()};
  for (int round = 0; round < 60; ++round) {
    const auto batch = step.checked.receive(step.queue, {.max_messages = 1'000, .visibility_timeout = 1min});
    if (batch.empty()) return;
    settle(step, batch, settlement, options);
    if (settlement == Settlement::release && round == 2) return;
  }
}

void receive_and_delete(Step& step) {
  // A lost reply takes messages that nobody can name, so the queue must be one of which little is known.
  if (step.kind != QueueKind::memory && step.kind != QueueKind::interval) return;
  step.require("receive_and_delete", [&] { return step.queue.receive_and_delete({.max_messages = 10}); });
}

void receive_from_several(Step& step) {
  const auto other = step.checked.find(step.kind == QueueKind::work ? QueueKind::dead : QueueKind::work);
  if (!other) return;
  const std::array<WeightedQueue, 2> queues = {{{step.queue, 2}, {*other, 1}}};
  const Space space =
      std::min(step.checked.space_for_leases(step.queue), step.checked.space_for_leases(*other));
  const auto asked = true_time();
  const auto deliveries = step.checked.call("receive_from", space, [&] {
    return step.node.receive_from(queues, {.max_messages = 5, .visibility_timeout = 1min});
  });
  if (!deliveries) return;
  for (const Delivery& delivery : *deliveries) step.ledger.delivered(delivery, asked, 1min);
}

void transact(Step& step) {
  if (!step.can_send()) return;
  const auto deliveries = receive_some(step, 1);
  if (deliveries.empty()) return;
  const Message message = make_message(step);
  Transaction transaction;
  transaction.erase(deliveries.front()).send(step.queue, message.body, message.options);
  step.ledger.may_erase(deliveries.front().body());
  const auto result =
      step.checked.call("transact", Space::needed, [&] { return step.node.transact(transaction); });
  step.ledger.erased(deliveries.front().body(), result.error().code);
  step.ledger.sent(message.body, result.error().code);
}

/// The consumer's handler fails or releases, so it deletes nothing.
void consume(Step& step) {
  const auto calls = std::make_shared<std::atomic<int>>(0);
  step.checked.begin("Consumer");
  Consumer consumer(step.queue, {.concurrency = 2, .prefetch = 2},
                    [calls](const Delivery&) { return ++*calls % 2 == 0 ? release : retry_in(1min); });
  for (int i = 0; i < 5 && *calls < 4; ++i) std::this_thread::sleep_for(1ms);
  step.require("stop_within", [&] { return consumer.stop_within(call_timeout); });
}

void request(Step& step) {
  // A request expires with its timeout, and the ledger knows nothing of a message without a body.
  const RequestOptions options = {.message = {.group_id = "requests"}, .timeout = 1min};
  const auto sent =
      step.checked.call("send_request", Space::needed, [&] { return step.queue.send_request("", options); });
  if (!sent) return;
  step.attempt("cancel", [&] { return step.queue.cancel(sent->id); });
  step.checked.begin("outcome");
  (void)step.queue.outcome(sent->id, {.timeout = 1ms});
}

void use_session(Step& step) {
  const auto session = step.checked.call("open_session", Space::needed,
                                         [&] { return step.node.open_session({.idle = 1min}); });
  if (!session) return;
  step.ledger.session = session->id();
  if (step.can_send()) {
    const auto messages = make_messages(step, random_shape(step), 1);
    step.checked.send(step.queue.in(session->request(1)), messages);
  }
  step.attempt("keep_alive", [&] { return session->keep_alive(); });
  if (step.random.chance(1, 2)) step.attempt("reply_queue", [&] { return session->reply_queue(); });
  if (step.random.chance(1, 2)) step.attempt("Session::close", [&] { return session->close(); });
}

void manage_messages(Step& step) {
  const Queue& queue = step.queue;
  const std::string group = step.managed_group();
  const RedriveOptions redrive = {.rate = step.pick<std::uint32_t>({0, 1'000})};
  switch (step.random.below(10)) {
    case 0: return step.attempt("pause", [&] { return queue.pause(); });
    case 1:
    case 2: return step.attempt("resume", [&] { return queue.resume(); });
    case 3: return step.attempt("pause_group", [&] { return queue.pause_group(group); });
    case 4: return step.attempt("resume_group", [&] { return queue.resume_group(group); });
    case 5: return step.attempt("park_group", [&] { return queue.park_group(group); });
    case 6: return step.attempt("resume_parked_group", [&] { return queue.resume_parked_group(group); });
    case 7: return step.attempt("kick_all", [&] { return queue.kick_all(); });
    case 8: return step.attempt("redrive", [&] { return queue.redrive(redrive); });
    default: return step.attempt("stop_redrive", [&] { return queue.stop_redrive(); });
  }
}

void redrive_dead_letters(Step& step) {
  if (const auto dead = step.checked.find(QueueKind::dead))
    step.attempt("redrive", [&] { return dead->redrive(); });
}

void change_limits(Step& step) {
  const bool is_limited = step.random.chance(1, 2);
  step.attempt("edit_queue", [&] {
    return step.node.edit_queue(step.queue.name(), [&](QueueOptions& options) {
      if (step.kind != QueueKind::memory) options.max_messages = is_limited ? 500 : 1'000'000;
      options.max_in_flight = is_limited ? 1'000 : 0;
      options.rate = {.per_second_thousandths = is_limited ? 100'000'000U : 0U};
    });
  });
}

void change_schedule(Step& step) {
  const ScheduleOptions options = {.specification = "every 1h", .message = {.group_id = "schedules"}};
  if (step.random.chance(2, 3))
    return step.attempt("put_schedule", [&] { return step.queue.put_schedule("hourly", options); });
  step.attempt("remove_schedule", [&] { return step.queue.remove_schedule("hourly"); });
}

void change_catalog(Step& step) {
  Node& node = step.node;
  const std::string name = fmt::format("extra{}", step.random.below(3));
  switch (step.random.below(7)) {
    case 0:
      return step.attempt("declare_queue",
                          [&] { return node.declare_queue(name, {.delay = step.duration()}); });
    case 1: return step.require("delete_queue", [&] { return node.delete_queue(name); });
    case 2: return step.attempt("add_user", [&] { return node.add_user(name); });
    case 3: return step.attempt("grant", [&] { return node.grant(name, "*", Right::send); });
    case 4: return step.attempt("revoke", [&] { return node.revoke(name, "*", Right::send); });
    case 5: return step.attempt("add_access_key", [&] { return node.add_access_key(name); });
    default: return step.attempt("remove_user", [&] { return node.remove_user(name); });
  }
}

void read_state(Step& step) {
  const Queue& queue = step.queue;
  step.require("statistics", [&] { return queue.statistics(); });
  step.require("peek", [&] { return queue.peek(3); });
  step.require("list_groups", [&] { return queue.list_groups(); });
  step.require("schedules", [&] { return queue.schedules(); });
  step.require("redrive_status", [&] { return queue.redrive_status(); });
  step.require("list_queues", [&] { return step.node.list_queues(); });
  step.require("list_users", [&] { return step.node.list_users(); });
  step.require("metrics", [&] { return step.node.metrics(); });
  const auto page =
      step.checked.call("list", Space::not_needed, [&] { return queue.list({.max_messages = 3}); });
  if (!page || page->messages.empty()) return;
  step.require("get", [&] { return queue.get(page->messages.front().id); });
  step.require("explain", [&] { return queue.explain(page->messages.front().id); });
}

void back_up(Step& step) {
  {
    const test::FailingAllocations::Exempt exempt;
    std::filesystem::remove_all(step.backup_directory);
  }
  step.attempt("backup", [&] { return step.node.backup(step.backup_directory); });
}

void purge_or_delete(Step& step) {
  if (step.kind == QueueKind::dead || step.random.chance(2, 3))
    return step.checked.purge(step.kind, step.queue);
  step.ledger.may_purge(step.kind);
  if (step.kind == QueueKind::spread) step.ledger.has_spread_queue = false;
  step.require("delete_queue", [&] { return step.node.delete_queue(step.queue.name()); });
}

struct Operation {
  std::uint64_t weight;
  void (*run)(Step&);
};

constexpr std::array<Operation, 19> operations = {{
    {10, send_one},
    {12, send_batch},
    {4, send_without_blocking},
    {8, send_until_refused},
    {16, receive_and_settle},
    {8, settle_backlog},
    {3, receive_and_delete},
    {3, receive_from_several},
    {4, transact},
    {2, consume},
    {2, request},
    {3, use_session},
    {6, manage_messages},
    {2, redrive_dead_letters},
    {2, change_limits},
    {2, change_schedule},
    {4, change_catalog},
    {3, read_state},
    {1, back_up},
}};

void (*random_operation(test::Random& random))(Step&) {
  // A purge makes the fate of many messages uncertain, so it is rare.
  if (random.chance(1, 200)) return purge_or_delete;
  std::uint64_t total = 0;
  for (const Operation& operation : operations) total += operation.weight;
  std::uint64_t left = random.below(total);
  const Operation* operation = operations.data();
  for (; left >= operation->weight; ++operation) left -= operation->weight;
  return operation->run;
}

}  // namespace

void run_operation(CheckedNode& node, test::Random& random, const std::string& backup_directory) {
  const auto kind =
      random.chance(1, 2) ? QueueKind::work : static_cast<QueueKind>(random.below(queue_names.size()));
  auto queue = node.find(kind);
  if (!queue) {
    const std::string_view name = queue_names.at(static_cast<std::size_t>(kind));
    auto created = node.call("create_queue", Space::needed,
                             [&] { return node.node().create_queue(name, options_of(kind)); });
    if (!created) return;
    queue = std::move(*created);
    if (kind == QueueKind::spread) node.ledger().has_spread_queue = true;
  }
  Step step = {node, node.node(), node.ledger(), random, kind, std::move(*queue), backup_directory};
  random_operation(random)(step);
}

void check_readiness(CheckedNode& node) {
  const auto queue = node.find(QueueKind::work);
  const bool was_disturbed = node.is_disturbed();
  // Background work, such as reclaiming a purged queue, can take the last space and return it between two
  // probes. So storage_full counts only if the ready node repeats it.
  constexpr int refusals_max = 3;
  Error error;
  for (int refusals = 0;; ++refusals) {
    node.begin("readiness");
    if (!queue || node.ledger().is_full() || !node.node().readiness().ready) return;
    if (refusals == refusals_max || (refusals > 0 && error != errc::storage_full)) break;
    const std::string body = node.ledger().add(QueueKind::work, 8);
    error = node.call("send", Space::needed, [&] { return queue->send(body); }).error();
    node.ledger().sent(body, error.code);
    // An allocation that fails during this very send may fail it alone.
    if (error == errc::ok || error == errc::queue_full || node.is_disturbed() != was_disturbed) return;
  }
  node.ledger().violate("the node is ready, but a send gets {}", error.text());
}

}  // namespace peerq::progress
