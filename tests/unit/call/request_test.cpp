// Requests and the components that carry them, tested without a node.

#include "call/request.hpp"

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "call/tasks.hpp"
#include "node/scheduler/forward_queue.hpp"
#include "node/scheduler/results.hpp"
#include "node/shard/in_flight_log.hpp"
#include "peerq/testkit/simulation.hpp"

namespace peerq::node {
namespace {

TEST_CASE("a text store keeps every text at its address while it grows and moves") {
  TextStore store;
  CHECK(store.keep("").empty());
  CHECK(store.empty());
  const auto text = [](std::size_t number) { return std::string(1 + number * 37 % 300, "abc"[number % 3]); };
  std::vector<Bytes> kept(200);
  for (std::size_t i = 0; i < kept.size(); ++i) kept[i] = store.keep(text(i));
  const TextStore moved = std::move(store);
  for (std::size_t i = 0; i < kept.size(); ++i) CHECK(as_text(kept[i]) == text(i));
}

TEST_CASE("a command request owns what its views point to, and knows its queue and scope") {
  std::string name = "orders";
  std::vector<MessageId> ids(2);
  ids[1].incarnation = QueueId(9);
  const auto pause = make_command(engine::PauseQueue{name, QueueId(7), true});
  const auto kick = make_command(engine::Kick{QueueId(9), ids, 0});
  name.assign("xxxxxx");
  ids[1].incarnation = QueueId(1);

  CHECK(subject_of(*pause) == "orders");
  CHECK(pause->queue == QueueId(7));
  CHECK(pause->scope == Scope::catalog);
  CHECK(command_if<engine::Kick>(*kick)->ids[1].incarnation == QueueId(9));
  CHECK(kick->scope == Scope::queue);
  CHECK(items_of(*kick) == 2);
  CHECK(command_if<engine::Kick>(*pause) == nullptr);
  CHECK(pause->as<SendRequest>() == nullptr);
}

TEST_CASE("a request is finished once, and a command of the node is handed back instead of completed") {
  Results results;
  const auto user = make_command(engine::Purge{QueueId(1)});
  const auto own = make_command(engine::Configured{QueueId(1), 1});
  own->on_outcome = [](const CommandRequest&) {};
  results.finish(user, errc::timeout);
  results.finish(user, errc::closed);
  results.hand_back(Results::Next::forward, user);
  results.finish(own);

  CHECK(results.finished() == Done{user});
  CHECK(user->error == errc::timeout);
  const auto back = results.take_handed_back();
  REQUIRE(back);
  CHECK(back->next == Results::Next::notify);
  CHECK(back->request == own);
  CHECK_FALSE(results.take_handed_back());
}

TEST_CASE("a certain task runs exactly once, and is told whether its executor dropped it") {
  std::vector<bool> runs;
  const auto note = [&runs](bool is_stopped) { runs.push_back(is_stopped); };
  {
    Task run = CertainTask(note);
    const Task dropped = CertainTask(note);
    run();
  }
  CHECK(runs == std::vector{false, true});
}

class RecordingForwarder final : public Forwarder {
 public:
  void take(RequestPointer) override { calls += 'r'; }
  void forward_cancellation(const Cancellation&) override { calls += 'c'; }
  void leader_changed(LeaderChange) override { calls += 'l'; }

  std::string calls;
};

TEST_CASE("the forward queue keeps its order, and ends requests once the forwarder is gone") {
  const testkit::Simulation simulation;
  auto forwarder = std::make_shared<RecordingForwarder>();
  ForwardQueue queue;
  queue.connect(forwarder);
  const auto request = make_command(engine::Purge{QueueId(1)});
  Forwards items;
  items.emplace_back(LeaderChange{PeerId(2)});
  items.emplace_back(RequestPointer(request));
  items.emplace_back(Cancellation{request});
  CHECK_FALSE(queue.has_published());
  queue.publish(items);
  queue.flush(*simulation.executor(), *simulation.executor(), nullptr);
  CHECK(forwarder->calls == "lrc");

  forwarder.reset();
  request->may_have_happened = true;
  items.emplace_back(RequestPointer(request));
  queue.publish(items);
  queue.flush(*simulation.executor(), *simulation.executor(), nullptr);
  CHECK(request->finished());
  CHECK(request->error == errc::outcome_unknown);
}

TEST_CASE("recovered entries come first, take memory only once loaded, and can be truncated either way") {
  InFlightLog log;
  const SharedBytes body = SharedBytes::copy(as_bytes("body"));
  const auto record = [&body](std::uint64_t index, std::uint64_t term) {
    return port::LogRecord{LogIndex(index), Term(term), port::EntryType::command, body};
  };
  log.recover(LogIndex(5), LogIndex(20));
  log.append(record(21, 1));
  CHECK(log.first() == LogIndex(5));
  CHECK(log.must_load());
  CHECK(log.bytes().value() == body.size());
  for (const std::uint64_t index : {5U, 6U, 7U}) log.load(record(index, 1));
  log.truncate(LogIndex(10));
  CHECK(log.last_recovered() == LogIndex(9));
  CHECK(log.bytes().value() == 3 * body.size());
  log.truncate(LogIndex(7));
  log.append(record(7, 2));

  std::vector<std::pair<std::uint64_t, std::uint64_t>> popped;
  while (!log.empty()) {
    REQUIRE_FALSE(log.must_load());
    InFlightEntry entry;
    log.pop(entry);
    popped.emplace_back(entry.index.value, entry.term.value);
  }
  CHECK(popped == decltype(popped){{5, 1}, {6, 1}, {7, 2}});
  CHECK(log.bytes().value() == 0);
}

TEST_CASE("a truncated entry gets its requests back if a later leader has it, and loses them otherwise") {
  InFlightLog log;
  GaugeSum node_bytes;
  node_bytes.watch(log.bytes());
  const SharedBytes body = SharedBytes::copy(as_bytes("body"));
  const RequestPointer first = make_command(engine::Purge{QueueId(1)});
  const RequestPointer second = make_command(engine::Purge{QueueId(2)});
  log.push({.index = LogIndex(5), .term = Term(1), .bytes = body, .requests = {first}});
  log.push({.index = LogIndex(6), .term = Term(1), .bytes = body, .requests = {second}});
  CHECK(node_bytes.value() == 2 * body.size());
  log.truncate(LogIndex(5));
  CHECK(node_bytes.value() == 0);

  log.append({LogIndex(5), Term(1), port::EntryType::command, body});
  log.append({LogIndex(6), Term(3), port::EntryType::command, body});
  InFlightEntry popped;
  log.pop(popped);
  CHECK(popped.requests == Done{first});
  popped.vacate();
  log.pop(popped);
  CHECK(popped.requests.empty());
  Done dropped;
  log.drop_truncated([](const InFlightEntry& entry) { return entry.term < Term(3); },
                     [&dropped](const RequestPointer& request) { dropped.push_back(request); });
  CHECK(dropped == Done{second});
  CHECK(node_bytes.value() == 0);
}

}  // namespace
}  // namespace peerq::node
