// A client and its server in virtual time: what becomes of calls when connections, sessions and servers end.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <map>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "api/node_state.hpp"
#include "call/request.hpp"
#include "peerq/port/protocol.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// What `queue` holds, in its order.
std::vector<std::string> drained(const Queue& queue) {
  std::vector<std::string> bodies;
  for (const auto& one : queue.receive_and_delete({.max_messages = 1'000}).value())
    bodies.emplace_back(one.body());
  return bodies;
}

/// Notes the answer to a call.
template <class T>
auto noting(std::optional<errc>& told) {
  return [&told](const Result<T>& answer) { told = answer ? errc::ok : answer.error().code; };
}

std::size_t size_of(std::span<const SharedBytes> parts) {
  std::size_t size = 0;
  for (const auto& part : parts) size += part.size();
  return size;
}

/// The sessions that clients open.
class OpenedSessions {
 public:
  explicit OpenedSessions(Wire& wire) {
    wire.before_send = [this](std::span<const SharedBytes> parts) { look(parts); };
  }
  const std::set<SessionId>& ids() const { return ids_; }

 private:
  void look(std::span<const SharedBytes> parts) {
    auto [frame, room] = SharedBytes::allocate(size_of(parts));
    for (const auto& part : parts) {
      std::copy(part.bytes().begin(), part.bytes().end(), room.begin());
      room = room.subspan(part.size());
    }
    const auto decoded = decoder_->decode(std::move(frame));
    const auto* call = std::get_if<port::Call>(decoded.value().message);
    const auto* command = call == nullptr ? nullptr : std::get_if<engine::Command>(&call->body);
    if (command == nullptr) return;
    if (const auto* open = std::get_if<engine::OpenSession>(&command->body)) ids_.insert(open->session);
  }

  const std::unique_ptr<port::FrameDecoder> decoder_ = wire::make_protocol_codec()->make_decoder();
  std::set<SessionId> ids_;
};

}  // namespace

TEST_CASE("a client that closes in the middle of a burst completes the calls that were answered in it") {
  std::optional<errc> told;
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  REQUIRE(queue.send("opens the session"));
  served.wire->begin_burst();
  queue.send_async("answered", {}, noting<Sent>(told));
  served.run_for(100ms);
  REQUIRE_FALSE(told.has_value());
  CHECK(served.client.close());
  served.run_for(100ms);
  CHECK(told == errc::ok);
}

TEST_CASE("a client ignores answers to calls that are finished or unknown or not yet sent") {
  std::optional<errc> told;
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  REQUIRE(queue.send("first"));
  served.wire->frozen.insert(first_address);
  served.wire->lose();
  queue.send_async("second", {}, noting<Sent>(told));
  served.run_for(200ms);
  REQUIRE(served.wire->dials() == 2);
  // The new connection has not logged in, so it has carried no call.
  port::Answer answer;
  answer.reply.items.resize(1);
  for (answer.number = 0; answer.number < 20; ++answer.number)
    served.wire->say(wire::make_protocol_codec()->encode(answer).front());
  served.run_for(100ms);
  CHECK_FALSE(told.has_value());
  served.wire->thaw();
  served.run_for(1s);
  CHECK(told == errc::ok);
  CHECK(drained(queue) == std::vector<std::string>{"first", "second"});
}

TEST_CASE("S23 a client that is closing releases the messages in a late answer") {
  std::optional<errc> told;
  SimulatedServer served({first_address}, {.disk = {.log_sync = {50ms, 50ms}}});
  const Queue queue = served.client.create_queue("orders").value();
  const Queue at_server = served.node.open_queue("orders").value();
  REQUIRE(at_server.send("job"));
  queue.receive_async({.timeout = 500ms}, noting<std::vector<Delivery>>(told));
  served.run_for(20ms);
  served.network->set_paused(true);
  served.run_for(1s);
  REQUIRE(told == errc::timeout);
  REQUIRE(at_server.statistics().value().in_flight == 1);
  served.simulation.scheduler().after(10ms, [&served] { served.network->set_paused(false); });
  CHECK(served.client.close());
  CHECK(at_server.statistics().value().ready == 1);
}

TEST_CASE("a client that closes first writes the sends that linger") {
  int succeeded = 0;
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  REQUIRE(queue.send("opens the session"));
  int written = 0;
  served.wire->before_send = [&written](std::span<const SharedBytes>) { ++written; };
  for (int i = 0; i < 20; ++i)
    queue.send_async("body", {},
                     [&succeeded](const Result<Sent>& sent) { succeeded += int{sent.has_value()}; });
  CHECK(written == 16);
  served.wire->before_send = nullptr;
  CHECK(served.client.close());
  served.run_for(100ms);
  CHECK(succeeded == 20);
}

TEST_CASE("S61 sends keep their order when the client was idle for so long that its session has ended") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    SimulatedServer served({first_address}, {.seed = seed});
    const Queue queue = served.client.create_queue("orders").value();
    REQUIRE(queue.send("before"));
    served.run_for(11min);

    std::vector<std::string> sent{"before"};
    for (int i = 0; i < 100; ++i) {
      sent.push_back(std::to_string(i));
      queue.send_async(sent.back(), {}, [](const Result<Sent>& answer) { CHECK(answer); });
      served.run_for(5us);
    }
    served.run_for(1s);
    CHECK(drained(queue) == sent);
  }
}

TEST_CASE("S61 sends that wait for room keep their order when their connection breaks") {
  SimulatedServer served;
  const Queue queue =
      served.client.create_queue("orders", {.max_messages = 3, .overflow = Overflow::block}).value();
  REQUIRE(queue.send("0"));
  REQUIRE(queue.send("1"));
  std::optional<errc> both;
  std::optional<errc> last;
  const std::vector<Message> two{{"2", {}}, {"3", {}}};
  queue.send_each_async(two, {}, noting<std::vector<Result<Sent>>>(both));
  queue.send_async("4", {}, noting<Sent>(last));  // there is room for it alone
  served.run_for(1s);
  served.wire->cut();
  served.run_for(1s);
  CHECK_FALSE(last);
  CHECK(drained(queue) == std::vector<std::string>{"0", "1"});
  served.run_for(1s);
  CHECK(both == errc::ok);
  CHECK(drained(queue) == std::vector<std::string>{"2", "3", "4"});
}

TEST_CASE("S15 a client's send keeps waiting for room while its later duplicate succeeds") {
  SimulatedServer served;
  const Queue queue =
      served.client.create_queue("orders", {.max_messages = 1, .overflow = Overflow::block}).value();
  REQUIRE(queue.send("first", {.deduplication_id = "one"}));
  std::optional<errc> waiting;
  queue.send_async("second", {}, noting<Sent>(waiting));
  CHECK(queue.send("first", {.deduplication_id = "one"}).value().deduplicated);
  if (GENERATE(false, true)) served.wire->cut();
  served.run_for(1s);
  CHECK(drained(queue) == std::vector<std::string>{"first"});
  served.run_for(1s);
  CHECK(waiting == errc::ok);
}

TEST_CASE("a client that was given the same address twice waits for its frozen server") {
  SimulatedServer served;
  Client client = connect_client(served.simulation, served.wire, {first_address, first_address});
  const Queue queue = client.create_queue("orders").value();
  served.wire->frozen.insert(first_address);
  served.simulation.scheduler().after(5s, [&] { served.wire->thaw(); });
  CHECK(queue.send("late"));
}

TEST_CASE("S18 a send that was never made outlives the session that nobody opened for it") {
  std::optional<errc> first;
  std::optional<errc> late;
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  served.wire->silent.insert(first_address);
  queue.send_async("first", {}, noting<Sent>(first));
  served.run_for(1s);
  served.server.close();
  served.wire->silent.clear();
  served.run_for(28s);
  queue.send_async("late", {}, noting<Sent>(late));
  served.run_for(5s);
  CHECK(first == errc::unreachable);
  CHECK_FALSE(late);
  served.serve();
  served.run_for(10s);
  CHECK(late == errc::ok);
  CHECK(drained(queue) == std::vector<std::string>{"late"});
}

TEST_CASE("a client that a busy server does not come to waits longer each time") {
  struct Mute final : port::ConnectionHandler {
    void on_open() override {}
    void on_frame(SharedBytes) override {}
    void on_end(const Error&) override {}
  };
  SimulatedServer served;
  std::vector<SteadyTime> accepted;
  std::vector<std::shared_ptr<port::Connection>> connections;
  served.server.close();
  const auto listener =
      served.wire->listen(first_address, {}, [&](std::shared_ptr<port::Connection> connection) {
        accepted.push_back(served.simulation.clock()->steady());
        connections.push_back(std::move(connection));
        return std::make_shared<Mute>();
      });
  REQUIRE(listener);
  served.run_for(5min);
  REQUIRE(accepted.size() >= 5);
  for (std::size_t i = 1; i < accepted.size(); ++i)
    CHECK(accepted[i] - accepted[i - 1] >= 6s * (1 << std::min<std::size_t>(i - 1, 3)));
}

TEST_CASE("S83 what a client keeps for a server that is gone is bounded, and nothing accepted is lost") {
  constexpr std::size_t mebibyte = 1024 * 1024;
  std::map<errc, std::size_t> told;
  SimulatedServer served({first_address}, {.max_waiting_bytes = 4 * mebibyte});
  const Queue queue = served.client.create_queue("orders").value();
  const auto flood = [&](std::size_t count, std::size_t size) {
    const std::string body(size, 'x');
    for (std::size_t i = 0; i < count; ++i)
      queue.send_async(body, {}, [&told](const auto& sent) { ++told[sent ? errc::ok : sent.error().code]; });
  };
  served.server.close();
  SECTION("of large messages") {
    flood(30, mebibyte / 4);
    served.run_for(1s);
    CHECK(told == std::map<errc, std::size_t>{{errc::limit_exceeded, 14}});
  }
  SECTION("of small ones") {
    flood(20'000, 1);
    served.run_for(1s);
    CHECK(told[errc::limit_exceeded] > 10'000);
  }
  const std::size_t refused = told[errc::limit_exceeded];
  // A blocking caller has sent no more than this one.
  CHECK(queue.send("y", {.timeout = 1s}).error() == errc::unreachable);
  served.serve();
  served.run_for(10s);
  flood(16, mebibyte / 4);
  served.run_for(1s);
  CHECK(told[errc::limit_exceeded] == refused);
  CHECK(told.size() == 2);
  CHECK(served.node.open_queue("orders").value().statistics().value().ready == told[errc::ok]);
}

TEST_CASE("a client that sends more than a connection holds waits for it") {
  SimulatedServer served;
  constexpr std::size_t size = 15 * 1024 * 1024;
  const Queue queue =
      served.client.create_queue("large", {.max_message_size = size, .max_messages = 0}).value();
  const std::string body(size, 'x');
  std::vector<std::optional<errc>> told(10);
  for (auto& one : told) queue.send_async(body, {}, noting<Sent>(one));
  served.run_for(10s);
  for (const auto& one : told) CHECK(one == errc::queue_full);
  CHECK(served.wire->dials() == 1);
}

TEST_CASE("the most that a batch may hold is one call, with all that may stand around its messages") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  Message message;
  for (std::size_t i = 0; i < limits::attributes_max; ++i)
    message.options.attributes["number" + std::to_string(10 + i)] = "x";
  const std::size_t attributes = 9 * limits::attributes_max;
  message.body.assign(limits::send_bytes_max / limits::send_entries_max - attributes, 'x');
  message.options.reply_to.assign(limits::queue_name_size_max, 'r');
  message.options.correlation_id.assign(limits::correlation_id_size_max, 'c');
  message.options.group_id.assign(limits::group_id_size_max, 'g');
  std::vector<Message> messages(limits::send_entries_max, message);
  for (std::size_t i = 0; i < messages.size(); ++i) {
    std::string& id = messages[i].options.deduplication_id;
    id = std::to_string(i);
    id.resize(limits::deduplication_id_size_max, 'd');
  }
  const auto sent = queue.send_each(messages);
  REQUIRE(sent);
  CHECK(std::all_of(sent->begin(), sent->end(), [](const auto& one) { return one.has_value(); }));
  CHECK(served.wire->dials() == 1);
}

TEST_CASE("S18 a send that is made again when its session has ended is outcome_unknown") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  REQUIRE(queue.send("before"));
  std::optional<errc> told;
  served.wire->silent.insert(first_address);
  queue.send_async("applied in silence", {.timeout = 1h}, noting<Sent>(told));
  served.run_for(1s);
  served.server.close();
  served.wire->silent.clear();
  served.run_for(11min);
  REQUIRE(!told);
  served.serve();
  served.run_for(10s);
  CHECK(told == errc::outcome_unknown);
  CHECK(drained(queue) == std::vector<std::string>{"before", "applied in silence"});
}

TEST_CASE("a call by name that is made again does not take its own work for another's") {
  SimulatedServer served;
  Client& client = served.client;
  REQUIRE(client.create_queue("orders"));
  REQUIRE(client.add_user("ann"));
  REQUIRE(client.grant("ann", "orders", Right::send));
  const auto lose_answer = [&] {
    served.wire->silent.insert(first_address);
    served.simulation.scheduler().after(1s, [&] { served.wire->cut(); });
  };
  const auto told = [](const Result<void>& answer) { return answer ? errc::ok : answer.error().code; };
  lose_answer();
  CHECK(told(client.revoke("ann", "orders", Right::send)) == errc::outcome_unknown);
  lose_answer();
  CHECK(told(client.remove_user("ann")) == errc::ok);
  lose_answer();
  CHECK(told(client.add_user("ann")) == errc::outcome_unknown);
  CHECK(client.list_users().value().size() == 1);
}

TEST_CASE("S7 a deletion that is made again succeeds, and leaves a new queue of that name alone") {
  SimulatedServer served;
  REQUIRE(served.client.create_queue("orders"));
  const bool is_made_anew = GENERATE(false, true);
  auto& scheduler = served.simulation.scheduler();
  // A question is answered before the silence, what has to be written is not.
  served.simulation.disk().set_log_sync({200ms, 200ms});
  scheduler.after(100ms, [&] { served.wire->silent.insert(first_address); });
  scheduler.after(1s, [&] {
    const auto create = node::make_command(engine::CreateQueue{.name = "orders", .options = {}});
    if (is_made_anew) detail::Access::state(served.node)->service()->submit(create);
  });
  scheduler.after(3s, [&] { served.wire->cut(); });
  CHECK(served.client.delete_queue("orders"));
  CHECK(served.wire->dials() == 2);
  const auto again = served.client.delete_queue("orders");
  CHECK((again ? errc::ok : again.error().code) == (is_made_anew ? errc::ok : errc::queue_not_found));
}

TEST_CASE("S22 a receive that was stopped ends, although the server's answer is lost") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  std::stop_source stop;
  std::optional<errc> told;
  queue.receive_async({.wait = 1h, .stop = stop.get_token()}, noting<std::vector<Delivery>>(told));
  served.run_for(1s);
  served.wire->silent.insert(first_address);
  stop.request_stop();
  served.run_for(1s);
  REQUIRE(!told);
  served.wire->cut();
  served.run_for(1s);
  CHECK(told == errc::cancelled);
}

TEST_CASE("S21 a session's receive that is made again takes its former place in line") {
  const bool erase = GENERATE(false, true);
  std::size_t got = 0;
  SimulatedServer served;
  const Session session = served.client.open_session().value();
  const Queue queue = served.client.create_queue("orders").value().in(session.request(1));
  const auto count = [&got](const auto& answer) { got += answer ? answer->size() : 0; };
  if (erase) {
    queue.receive_and_delete_async({.wait = 10s}, count);
  } else {
    queue.receive_async({.wait = 10s}, count);
  }
  served.run_for(1s);
  served.wire->lose();
  served.run_for(1s);
  REQUIRE(served.node.open_queue("orders").value().send("x"));
  served.run_for(1s);
  CHECK(got == 1);
  served.wire->notice();
}

TEST_CASE("S22 a receive that is stopped while it goes out ends") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  std::stop_source stop;
  std::optional<errc> told;
  served.wire->before_send = [&](auto) { stop.request_stop(); };
  queue.receive_async({.wait = 1h, .stop = stop.get_token()}, noting<std::vector<Delivery>>(told));
  served.run_for(1s);
  CHECK(told == errc::cancelled);
}

TEST_CASE("S21 a receive that is made again has its messages for itself, whenever its connection broke") {
  const bool waits = GENERATE(false, true);
  for (Milliseconds lost = 0ms; lost <= 250ms; lost += 25ms) {
    for (const Milliseconds noticed : {0ms, 20ms, 60ms, 110ms, 160ms, 300ms}) {
      INFO("lost after " << lost.count() << " ms, noticed " << noticed.count() << " ms later");
      std::size_t got = 0;
      SimulatedServer served({first_address}, {.disk = {.log_sync = {100ms, 100ms}}});
      const Queue queue = served.client.create_queue("orders").value();
      const Queue here = served.node.open_queue("orders").value();
      if (!waits) REQUIRE(here.send("x"));
      queue.receive_async({.wait = 10s}, [&got](const auto& answer) { got += answer ? answer->size() : 0; });
      if (waits) {
        served.run_for(1s);
        here.send_async("x", {}, [](const Result<Sent>&) {});
      }
      served.simulation.scheduler().after(lost, [&] { served.wire->lose(); });
      served.simulation.scheduler().after(lost + noticed, [&] { served.wire->notice(); });
      served.run_for(2s);
      CHECK(got == 1);
      CHECK(here.receive().value().empty());
    }
  }
}

TEST_CASE("S71 what was being leased to a client that never comes back lapses at its deadline") {
  SimulatedServer served({first_address}, {.disk = {.log_sync = {100ms, 100ms}}});
  const Queue queue = served.client.create_queue("orders", {.visibility_timeout = 5s}).value();
  const Queue here = served.node.open_queue("orders").value();
  REQUIRE(here.send("x"));
  queue.receive_async({}, [](const Result<std::vector<Delivery>>&) {});
  served.simulation.scheduler().after(50ms, [&] {
    served.wire->cut();
    served.wire->silent.insert(first_address);
  });
  served.run_for(4s);
  CHECK(here.receive().value().empty());
  const auto again = here.receive({.wait = 2s}).value();
  REQUIRE(again.size() == 1);
  CHECK(again[0].receive_count() == 2);
}

TEST_CASE("S69 a receive_and_delete whose answer is lost is outcome_unknown") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("orders").value();
  REQUIRE(queue.send("first"));
  REQUIRE(queue.send("second"));
  served.wire->silent.insert(first_address);
  served.simulation.scheduler().after(1s, [&] { served.wire->cut(); });
  const auto lost = queue.receive_and_delete();
  REQUIRE(!lost);
  CHECK(lost.error() == errc::outcome_unknown);
  CHECK(drained(queue) == std::vector<std::string>{"second"});
}

TEST_CASE("a client goes on at the next server when one falls silent, before its calls have timed out") {
  SimulatedServer served({first_address, second_address});
  const Queue queue = served.client.create_queue("orders").value();
  served.wire->silent.insert(first_address);
  const SteadyTime begin = served.simulation.scheduler().now();
  CHECK(queue.send("to whoever is there"));
  CHECK(served.simulation.scheduler().now() < begin + 20s);
  CHECK(served.wire->dials() == 2);
}

TEST_CASE("a client that a silent server does not let in tries the next one") {
  SimulatedServer served({first_address, second_address});
  const Queue queue = served.client.create_queue("orders").value();
  served.wire->cut();
  served.wire->silent.insert(first_address);
  const SteadyTime begin = served.simulation.scheduler().now();
  CHECK(queue.send("to whoever is there"));
  CHECK(served.simulation.scheduler().now() < begin + 10s);
}

TEST_CASE("a server that only pings is not taken for gone") {
  SimulatedServer served;
  served.run_for(1s);
  served.wire->silent.insert(first_address);
  for (int i = 0; i < 10; ++i) {
    served.run_for(10s);
    served.wire->say(wire::make_protocol_codec()->encode(port::Ping()).front());
  }
  CHECK(served.wire->dials() == 1);
}

TEST_CASE("S18 a client that is closed leaves no session behind, however many it needed") {
  SimulatedServer served;
  const OpenedSessions opened(*served.wire);
  const Queue queue = served.client.create_queue("orders").value();
  const Queue full =
      served.client.create_queue("full", {.max_messages = 1, .overflow = Overflow::block}).value();
  REQUIRE(full.send("first"));
  std::optional<errc> told;
  full.send_async("waits for room", {.timeout = 1h}, noting<Sent>(told));
  for (int i = 0; i < 1'200; ++i) REQUIRE(queue.send("x"));
  REQUIRE(drained(full).size() == 1);
  served.run_for(1s);
  CHECK(told == errc::ok);
  CHECK(opened.ids().size() == 2);

  REQUIRE(served.client.close());
  for (const SessionId id : opened.ids()) {
    const auto session = served.node.open_session(id);
    REQUIRE(!session);
    CHECK(session.error() == errc::session_expired);
  }
}

}  // namespace peerq::test
