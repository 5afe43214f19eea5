// What the node allows users other than the owner to do (S18, S60). The requests are built as a server builds
// them for its clients.

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <map>

#include "api/node_state.hpp"
#include "call/reply_queues.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;
using node::RequestPointer;

struct Office {
  Simulation sim;
  Node node = open_node(sim).value();
  Queue orders = node.create_queue("orders").value();

  Office() { node.add_user("ann").value(); }

  node::Service& core() const { return detail::Access::state(node)->core(); }
  PrincipalId principal(std::string_view name = "ann") const {
    return core().permissions()->find(name)->principal();
  }

  QueueId orders_id() const { return detail::Access::handle(orders)->id; }

  /// Prepares a request, which is addressed to `orders` unless it names another queue.
  template <class Request>
  std::shared_ptr<Request> prepare(std::shared_ptr<Request> request, std::string_view who = "ann") const {
    const auto& handle = detail::Access::handle(orders);
    if (!node::is_for_node(*request)) {
      if (request->queue == QueueId()) request->queue = handle->id;
      request->shard = handle->shard;
    }
    request->origin.principal = principal(who);
    request->deadline = core().clock().steady() + Milliseconds(30s);
    return request;
  }
  Error ask(const RequestPointer& request, std::string_view who = "ann") const {
    core().call(prepare(request, who));
    return request->error;
  }
};

template <class Request>
std::function<RequestPointer()> maker() {
  return [] { return std::make_shared<Request>(); };
}
template <class Query>
std::function<RequestPointer()> query_maker() {
  return [] { return node::make_query(Query()); };
}
template <class Command>
std::function<RequestPointer()> command_maker(const Office& office) {
  return [&office] {
    Command command{};
    command.queue = office.orders_id();
    return node::make_command(command);
  };
}

RequestPointer send_request(const node::Service& core) {
  auto request = std::make_shared<node::SendRequest>();
  port::MessageParts parts;
  parts.body = as_bytes("x");
  const auto& payload = request->payloads.emplace_back(core.codec().make_message(parts));
  request->items.push_back({.payload = payload.bytes(), .counted_bytes = 1});
  request->payload_bytes = payload.size();
  return request;
}

/// The requests to a single queue, each with the right that it needs.
std::vector<std::pair<Right, std::function<RequestPointer()>>> requests_to_a_queue(const Office& office) {
  return {
      {Right::send, [&] { return send_request(office.core()); }},
      {Right::receive, maker<node::ReceiveRequest>()},
      {Right::receive, maker<node::SettleRequest>()},
      {Right::look, query_maker<node::ReadStats>()},
      {Right::look, query_maker<node::ReadPage>()},
      {Right::look, query_maker<node::GetMessage>()},
      {Right::look, query_maker<node::ExplainMessage>()},
      {Right::look, query_maker<node::ListGroups>()},
      {Right::look, query_maker<node::ReadRedrive>()},
      {Right::look, query_maker<node::ListSchedules>()},
      {Right::look, query_maker<node::FindSchedule>()},
      {Right::manage, command_maker<engine::Kick>(office)},
      {Right::manage, command_maker<engine::Purge>(office)},
      {Right::manage, command_maker<engine::Cancel>(office)},
      {Right::manage, command_maker<engine::CancelRunning>(office)},
      {Right::manage, command_maker<engine::CancelByKey>(office)},
      {Right::manage, command_maker<engine::RetryNow>(office)},
      {Right::manage, command_maker<engine::ChangeGroup>(office)},
      {Right::manage, command_maker<engine::StartRedrive>(office)},
      {Right::manage, command_maker<engine::StopRedrive>(office)},
      {Right::manage, command_maker<engine::RemoveSchedule>(office)},
  };
}

std::string description_of(const node::Request& request) {
  const auto* query = request.as<node::QueryRequest>();
  return query != nullptr ? "query " + std::to_string(query->type.index())
                          : "command " + std::to_string(request.command().index());
}

TEST_CASE("permissions: each request needs its own right by queue name, and revocation is immediate (S60)") {
  Office office;
  for (const auto& [right, make] : requests_to_a_queue(office)) {
    INFO(name_of(right) << ", " << description_of(*make()));
    const Error denied = office.ask(make());
    CHECK(denied == errc::permission_denied);
    CHECK(denied.detail ==
          "the user lacks the " + std::string(name_of(right)) + " right on queue \"orders\"");
    office.node.grant("ann", "ord*", Rights::all().without(right)).value();
    CHECK(office.ask(make()) == errc::permission_denied);
    office.node.grant("ann", "orders", right).value();
    CHECK_FALSE(office.ask(make()) == errc::permission_denied);
    office.node.revoke("ann", "orders", right).value();
    CHECK(office.ask(make()) == errc::permission_denied);
    office.node.revoke("ann", "ord*", Rights::all()).value();
  }
}

TEST_CASE("permissions: queue and session requests to the catalog shard are rejected") {
  Office office;
  auto requests = requests_to_a_queue(office);
  requests.emplace_back(Right::send, maker<node::TransactRequest>());
  requests.emplace_back(Right::manage, command_maker<engine::PutSchedule>(office));
  for (const auto verb : {node::SessionRequest::Verb::open, node::SessionRequest::Verb::keep,
                          node::SessionRequest::Verb::close}) {
    requests.emplace_back(Right::send, [verb] {
      auto request = std::make_shared<node::SessionRequest>();
      request->session = SessionId(77);
      request->verb = verb;
      return request;
    });
  }
  for (const auto& [right, make] : requests) {
    const auto request = office.prepare(make());
    INFO(description_of(*request));
    request->shard = catalog_shard;
    office.core().call(request);
    CHECK(request->error == errc::invalid_argument);
  }
  CHECK(office.orders.send("x"));
}

TEST_CASE("permissions: the right to send to a queue does not reveal outcomes in another queue (S77)") {
  Office office;
  const Queue secret = office.node.create_queue("secret").value();
  office.node.grant("ann", "orders", Right::send).value();
  const auto outcome_of = [&](const Queue& queue) {
    const MessageId id = queue.send_request("question", {.timeout = std::chrono::hours(1)}).value().id;
    queue.receive().value().at(0).done("answer").value();
    auto request = node::make_query(node::AwaitOutcome{id});
    office.ask(request);
    return request;
  };
  CHECK(outcome_of(office.orders)->error == errc::permission_denied);
  office.node.grant("ann", "orders", Right::look).value();
  const auto hers = outcome_of(office.orders);
  CHECK(hers->error.code == errc::ok);
  CHECK_FALSE(hers->result.result.empty());
  const auto foreign = outcome_of(secret);
  CHECK(foreign->error == errc::message_not_found);
  CHECK(foreign->result.result.empty());
}

TEST_CASE("permissions: transactions, multi-queue receives and redrives need rights on each queue") {
  Office office;
  const Queue other = office.node.create_queue("other").value();
  const auto& handle = detail::Access::handle(other);
  const auto transact = [&] {
    auto request = std::make_shared<node::TransactRequest>();
    auto sent = send_request(office.core());
    auto& send = sent->get<node::SendRequest>();
    auto& first = request->parts.emplace_back();
    first.queue = detail::Access::handle(office.orders)->id;
    first.erases.push_back({.lease = {Sequence{1}, 1}});
    first.epochs.push_back(0);
    auto& second = request->parts.emplace_back();
    second.queue = handle->id;
    second.sends = std::move(static_cast<node::Outgoing&>(send));
    return request;
  };
  const auto receive = [&] {
    auto request = std::make_shared<node::ReceiveRequest>();
    request->several = {{detail::Access::handle(office.orders)->id, 1}, {handle->id, 1}};
    return request;
  };
  const auto redrive = [&] {
    return node::make_command(engine::StartRedrive{.queue = office.orders_id(), .target = handle->id});
  };
  CHECK(office.ask(transact()).detail.ends_with("receive right on queue \"orders\""));
  CHECK(office.ask(receive()).detail.ends_with("receive right on queue \"orders\""));
  CHECK(office.ask(redrive()).detail.ends_with("manage right on queue \"orders\""));
  office.node.grant("ann", "orders", Rights::all()).value();
  CHECK(office.ask(transact()).detail.ends_with("send right on queue \"other\""));
  CHECK(office.ask(receive()).detail.ends_with("receive right on queue \"other\""));
  CHECK(office.ask(redrive()).detail.ends_with("send right on queue \"other\""));
  office.node.grant("ann", "other", Right::send | Right::receive).value();
  CHECK_FALSE(office.ask(transact()) == errc::permission_denied);
  CHECK(office.ask(receive()).code == errc::ok);
  CHECK(office.ask(redrive()).code == errc::ok);
}

/// A catalog command for the queue with this name.
template <class Command>
RequestPointer about(std::string_view name, std::string_view dead_letter = {}) {
  Command command{};
  command.name = name;
  if constexpr (requires { command.options; }) command.options.dead_letter_queue = dead_letter;
  return node::make_command(std::move(command));
}

RequestPointer lookup_of(std::string_view name) {
  return node::make_query(node::FindQueue{std::string(name)});
}

TEST_CASE("permissions: creating, updating and deleting a queue need the manage right on its name") {
  Office office;
  for (const auto& request : {about<engine::CreateQueue>("eu.new"), about<engine::UpdateQueue>("eu.new"),
                              about<engine::PauseQueue>("eu.new"), about<engine::DeleteQueue>("eu.new")}) {
    CHECK(office.ask(request).detail.ends_with("manage right on queue \"eu.new\""));
  }
  office.node.grant("ann", "eu.*", Right::manage).value();
  CHECK(office.ask(about<engine::CreateQueue>("eu.new")).code == errc::ok);
  CHECK(office.ask(about<engine::PauseQueue>("eu.new")).code == errc::ok);
  // Naming a dead-letter queue sends messages to it, and creates it if it does not exist.
  CHECK(office.ask(about<engine::UpdateQueue>("eu.new", "orders"))
            .detail.ends_with("manage right on queue \"orders\""));
  CHECK(office.ask(about<engine::CreateQueue>("eu.other", "dead"))
            .detail.ends_with("manage right on queue \"dead\""));
  office.node.update_queue("eu.new", QueueOptions{.dead_letter_queue = "orders"}).value();
  CHECK(office.ask(about<engine::UpdateQueue>("eu.new", "orders")).code == errc::ok);
  CHECK(office.ask(about<engine::DeleteQueue>("eu.new")).code == errc::ok);
  CHECK(office.ask(about<engine::CreateQueue>("_sys.own")) == errc::permission_denied);
}

TEST_CASE("permissions: queues that a user may not see are neither found nor listed") {
  Office office;
  for (int i = 0; i < 60; ++i) office.node.create_queue("hidden." + std::to_string(i)).value();
  for (const char* name : {"a", "hidden", "hidden.30.x", "z"}) office.node.create_queue(name).value();
  const auto listed = [&](std::string_view prefix = {}, std::string_view after = {},
                          std::uint32_t max = 100) {
    const auto request = node::make_query(node::ListQueues{std::string(prefix), std::string(after), max});
    REQUIRE(office.ask(request).code == errc::ok);
    std::vector<std::string> names;
    for (const auto& entry : request->result) names.push_back(entry.config.name);
    return names;
  };
  using Names = std::vector<std::string>;
  CHECK(listed().empty());
  CHECK(office.ask(lookup_of("z")).detail.starts_with("the user has no rights on queue \"z\""));
  CHECK(office.ask(lookup_of("not.there")) == errc::permission_denied);
  office.node.grant("ann", "z", Right::send).value();
  CHECK(listed() == Names{"z"});
  CHECK(office.ask(lookup_of("z")).code == errc::ok);
  office.node.grant("ann", "hidden.30*", Right::look).value();
  office.node.grant("ann", "hidden.5", Right::manage).value();
  office.node.grant("ann", "m.not.there", Right::manage).value();
  CHECK(listed() == Names{"hidden.30", "hidden.30.x", "hidden.5", "z"});
  CHECK(listed({}, {}, 2) == Names{"hidden.30", "hidden.30.x"});
  CHECK(listed({}, "hidden.30.x") == Names{"hidden.5", "z"});
  CHECK(listed("hid") == Names{"hidden.30", "hidden.30.x", "hidden.5"});
  office.node.grant("ann", "*", Right::look).value();
  CHECK(listed().size() == 65);
  CHECK(listed("_sys.").empty());
}

TEST_CASE("permissions: only administrators may manage users and read the disk usage") {
  Office office;
  office.node.grant("ann", "*", Rights::all()).value();
  const auto add = [] { return node::make_command(engine::PutUser{.name = "eve", .create = true}); };
  CHECK(office.ask(add()) == errc::permission_denied);
  CHECK(office.ask(node::make_query(node::ListUsers{})) == errc::permission_denied);
  CHECK(office.ask(node::make_query(node::ReadUsage{})) == errc::permission_denied);
  office.node.update_user("ann", {.administrator = true}).value();
  CHECK(office.ask(add()).code == errc::ok);
  CHECK(office.ask(node::make_query(node::ReadUsage{})).code == errc::ok);
  CHECK(office.node.list_users().value().size() == 2);
}

TEST_CASE("permissions: revoking a right ends the waiting receives that need it, and no others") {
  Office office;
  office.node.add_user("bob").value();
  for (const char* name : {"ann", "bob"}) office.node.grant(name, "orders", Right::receive).value();
  const auto wait_as = [&](std::string_view who) {
    auto request = office.prepare(std::make_shared<node::ReceiveRequest>(), who);
    request->wait_until = office.core().clock().steady() + Milliseconds(20s);
    office.core().submit(request);
    return request;
  };
  const auto ann = wait_as("ann");
  const auto bob = wait_as("bob");
  office.sim.run_for(1s);
  office.node.revoke("ann", "orders", Right::receive).value();
  office.sim.run_for(1ms);
  REQUIRE(ann->finished());
  CHECK(ann->error == errc::permission_denied);
  CHECK_FALSE(bob->finished());
  office.orders.send("x").value();
  office.sim.run_for(1s);
  REQUIRE(bob->finished());
  CHECK(bob->reply.grants.size() == 1);
}

TEST_CASE("permissions: a removed user can do nothing, not even open a session") {
  Office office;
  office.node.grant("ann", "*", Rights::all()).value();
  const PrincipalId ann = office.principal();
  office.node.remove_user("ann").value();
  office.node.add_user("ann").value();
  office.node.grant("ann", "*", Rights::all()).value();
  CHECK(office.principal() != ann);
  const auto as_former = [&](const RequestPointer& request) {
    office.prepare(request)->origin.principal = ann;
    office.core().call(request);
    return request->error;
  };
  CHECK(as_former(send_request(office.core())) == errc::permission_denied);
  CHECK(as_former(node::make_query(node::ListQueues{})) == errc::permission_denied);
  auto open = std::make_shared<node::SessionRequest>();
  open->session = SessionId(77);
  CHECK(as_former(open).detail == "the logged-in user was removed");
}

TEST_CASE("permissions: a session and its reply queue belong to their creator on every shard (S18, S77)") {
  Office office;
  office.node.add_user("bob").value();
  const auto session_request = [](node::SessionRequest::Verb verb) {
    auto request = std::make_shared<node::SessionRequest>();
    request->session = SessionId(77);
    request->verb = verb;
    return request;
  };
  using Verb = node::SessionRequest::Verb;
  for (const ShardId shard : {data_shard, interval_shard, memory_shard}) {
    const auto ask = [&](Verb verb, std::string_view who) {
      auto request = office.prepare(session_request(verb), who);
      request->shard = shard;
      office.core().call(request);
      return request->error;
    };
    CHECK(ask(Verb::open, "ann").code == errc::ok);
    CHECK(ask(Verb::open, "bob") == errc::permission_denied);
    CHECK(ask(Verb::keep, "bob") == errc::permission_denied);
    CHECK(ask(Verb::close, "bob") == errc::permission_denied);
    CHECK(ask(Verb::keep, "ann").code == errc::ok);
  }
  CHECK(office.node.open_session(SessionId(77)).error() == errc::permission_denied);
  const std::string name = node::reply_queue_name(SessionId(77));
  CHECK(office.ask(about<engine::CreateQueue>(name), "bob") == errc::permission_denied);
  auto create = about<engine::CreateQueue>(name);
  REQUIRE(office.ask(create).code == errc::ok);
  const auto to_replies = [&](RequestPointer request) {
    request->queue = create->reply.config.value().id;
    request->shard = data_shard;
    return request;
  };
  CHECK(office.ask(lookup_of(name), "bob").code == errc::ok);
  CHECK(office.ask(to_replies(send_request(office.core())), "bob").code == errc::ok);
  CHECK(office.ask(to_replies(std::make_shared<node::ReceiveRequest>()), "bob") == errc::permission_denied);
  auto receive = std::make_shared<node::ReceiveRequest>();
  CHECK(office.ask(to_replies(receive)).code == errc::ok);
  CHECK(receive->reply.grants.size() == 1);
  CHECK(office.ask(lookup_of("_sys.reply.x"), "bob").code != errc::ok);
}

TEST_CASE("permissions: users and rights survive a power cut") {
  Simulation sim;
  {
    Node node = open_node(sim).value();
    node.add_user("ann").value();
    node.grant("ann", "orders", Right::send).value();
    node.add_user("bob").value();
    node.remove_user("bob").value();
    sim.cut_power();
  }
  sim.boot();
  Node again = open_node(sim).value();
  const auto now = detail::Access::state(again)->core().permissions();
  REQUIRE(now->users().size() == 1);
  CHECK(now->allowed(now->find("ann")->principal(), Right::send, "orders"));
  again.add_user("eve").value();
  CHECK(detail::Access::state(again)->core().permissions()->find("eve")->principal() == PrincipalId(3));
}

}  // namespace
}  // namespace peerq::testkit
