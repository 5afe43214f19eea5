// A server and one client whose connection and node do what the test says, in virtual time.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstring>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/testkit/simulation.hpp"
#include "remote/forwarding.hpp"
#include "remote/server/server.hpp"
#include "support/joined.hpp"

namespace peerq::remote {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t mebibyte = 1024 * 1024;

/// Keeps what it is asked for, until the test ends it.
class IdleService final : public node::Service {
 public:
  using Service::Service;

  void submit(std::shared_ptr<node::Request> request) override { requests.push_back(std::move(request)); }
  void call(const std::shared_ptr<node::Request>&) override {}
  void await_word(std::atomic<std::uint32_t>&) override {}
  void cancel(node::Cancellation cancellation) override {
    may_ask_again = cancellation.may_ask_again;
    ++cancelled;
  }
  Result<void> close(SteadyTime) override { return {}; }
  void abandon() override {}
  bool quiet(SteadyTime) override { return true; }
  void shut() override {}
  bool is_outsider() const override { return is_turned_away; }
  bool was_member() const override { return was_taken_in; }
  std::optional<port::Server> leader() const override { return serving; }
  void confirm_clock() override {}
  void report_damage(ShardId, Error) override {}

  void finish(std::size_t index) {
    const auto request = requests.at(index);
    std::exchange(request->on_done, {})(*request);
  }

  std::vector<std::shared_ptr<node::Request>> requests;
  int cancelled = 0;
  bool is_turned_away = false;
  bool was_taken_in = false;
  std::optional<port::Server> serving;
  /// Of the last one.
  bool may_ask_again = false;
};

/// The server's end of a connection.
struct StagedConnection final : port::Connection {
  Result<void> send(std::span<const SharedBytes> parts) override {
    said.push_back(test::joined({parts.begin(), parts.end()}));
    unsent += said.back().size();
    return {};
  }
  std::size_t unsent_bytes() const noexcept override { return unsent; }
  void pause_reading() override { is_paused = true; }
  void resume_reading() override { is_paused = false; }
  void allow_frames(std::size_t) override {}
  const port::PeerIdentity& peer() const noexcept override { return identity; }
  void close() override { is_closed = true; }
  void cancel() override { is_cancelled = true; }

  port::PeerIdentity identity = [] {
    port::PeerIdentity remote;
    remote.address = "tcp://192.0.2.1:9";
    return remote;
  }();
  std::vector<SharedBytes> said;
  std::size_t unsent = 0;
  bool is_paused = false;
  bool is_closed = false;
  bool is_cancelled = false;
};

struct StagedTransport final : port::Transport, std::enable_shared_from_this<StagedTransport> {
  struct Listening final : port::Listener {
    explicit Listening(std::shared_ptr<StagedTransport> its) : transport(std::move(its)) {}
    Listening(const Listening&) = delete;
    Listening& operator=(const Listening&) = delete;
    ~Listening() override {
      if (transport->latecomer) transport->latecomer();
    }
    const std::string& address() const noexcept override { return at; }
    std::shared_ptr<StagedTransport> transport;
    std::string at = "staged://here";
  };
  bool has_scheme(std::string_view) const noexcept override { return true; }
  Result<std::unique_ptr<port::Listener>> listen(const std::string&, const port::ListenOptions&,
                                                 port::Acceptor asked) override {
    acceptor = std::move(asked);
    return std::unique_ptr<port::Listener>(std::make_unique<Listening>(shared_from_this()));
  }
  std::shared_ptr<port::Connection> dial(const std::string&, const port::DialOptions&,
                                         std::shared_ptr<port::ConnectionHandler>) override {
    return nullptr;
  }
  port::Acceptor acceptor;
  /// Called while the listener ends.
  std::function<void()> latecomer;
};

/// Knows ann.
struct StagedAuthenticator final : ClientAuthenticator {
  void identify(const Handshake&, const port::Login& login, const port::PeerIdentity&,
                Answer answer) override {
    if (login.user == "ann") return answer(AcceptedLogin{PrincipalId(7)});
    answer(Error(errc::auth_failed, "what only the log may say"));
  }
};

struct StagedServer {
  StagedServer() = default;
  /// What never ends holds its connection, which holds it.
  ~StagedServer() {
    for (const auto& request : service->requests) {
      request->on_done = {};
      request->wait_observer = {};
    }
  }
  StagedServer(const StagedServer&) = delete;
  StagedServer& operator=(const StagedServer&) = delete;

  testkit::Simulation sim;
  std::shared_ptr<IdleService> service =
      std::make_shared<IdleService>(node::Environment{.clock = sim.clock(),
                                                      .executor = sim.executor(),
                                                      .codec = wire::make_codec(),
                                                      .digest = nullptr,
                                                      .calendar = calendar::make_calendar(),
                                                      .observer = sim.observer()});
  std::shared_ptr<const port::ProtocolCodec> protocol = wire::make_protocol_codec();
  std::shared_ptr<Server> server =
      std::make_shared<Server>(ServerConfig{.service = service,
                                            .protocol = protocol,
                                            .sealer = security::make_carried_receipts(),
                                            .entropy = sim.entropy(),
                                            .authenticator = std::make_shared<StagedAuthenticator>(),
                                            .cluster = {},
                                            .peer = {}});
  std::shared_ptr<StagedTransport> transport = std::make_shared<StagedTransport>();
  std::string address = server->listen(transport, "staged://here").value();

  /// Lets time pass, in which the server looks at its connections.
  void pass(std::chrono::seconds time) {
    sim.run_for(time + 10ms);  // each timer is a little late
  }
  std::vector<std::string> lines() const { return sim.observer()->lines(LogLevel::warning); }
};

struct StagedClient {
  explicit StagedClient(StagedServer& at) : scene(at), handler(at.transport->acceptor(connection)) {
    handler->on_open();
  }
  StagedClient(StagedServer& at, const std::string& user) : StagedClient(at) {
    say(port::Hello{.features = remote::feature_last_release, .cluster = {}});
    say(port::Login{.method = port::LoginMethod::password, .user = user, .proof = "x"});
  }

  void say(const port::ProtocolMessage& message) const {
    handler->on_frame(test::joined(scene.protocol->encode(message)));
  }
  void receive(std::uint64_t number) const {
    port::Call call{.number = number, .shard = data_shard, .wait_ms = 1'000, .proofs = {}, .body = {}};
    call.body = engine::Command{{}, engine::Receive{.queue = QueueId(1), .max_bytes = 64 * mebibyte}};
    say(call);
  }
  /// Asks for a page, for which the node will have this one message.
  void list(std::uint64_t number, const SharedBytes& message) const {
    port::Call call{.number = number, .shard = data_shard, .proofs = {}, .body = {}};
    call.body =
        port::Ask{.question = port::Question::page, .queue = QueueId(1), .name = {}, .after = {}, .page = {}};
    say(call);
    auto& page = scene.service->requests.back()->get<node::QueryOf<node::ReadPage>>().result;
    page.messages.emplace_back().payload.bytes = message;
  }
  /// Reads all that the server has sent.
  void read() const {
    connection->unsent = 0;
    handler->on_writable();
  }
  SharedBytes message(std::size_t size) const {
    const std::string body(size, 'x');
    port::MessageParts parts;
    parts.body = as_bytes(body);
    return scene.service->codec().make_message(parts);
  }
  void send(std::uint64_t number, const SharedBytes& message, WallTime outcome_until = {}) const {
    const engine::SendItem item{.payload = message.bytes(), .own = &message, .outcome_until = outcome_until};
    port::Call call{.number = number, .shard = data_shard, .proofs = {}, .body = {}};
    call.body = engine::Command{{}, engine::Send{.queue = QueueId(1), .items = {&item, 1}}};
    say(call);
  }
  void send(std::uint64_t number, std::size_t size) const { send(number, message(size)); }
  /// The last thing that the server said.
  template <class Message>
  Message heard() const {
    const auto decoder = scene.protocol->make_decoder();
    auto* const message = decoder->decode(connection->said.back()).value().message;
    REQUIRE(std::holds_alternative<Message>(*message));
    return std::move(std::get<Message>(*message));
  }

  StagedServer& scene;
  std::shared_ptr<StagedConnection> connection = std::make_shared<StagedConnection>();
  std::shared_ptr<port::ConnectionHandler> handler;
};

TEST_CASE("server: a client whose sends are many bytes is not heard, and not taken for silent") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  for (std::uint64_t i = 1; i <= 3; ++i) {
    CHECK_FALSE(client.connection->is_paused);
    client.send(i, 12 * mebibyte);
  }
  CHECK(client.connection->is_paused);
  client.connection->said.clear();
  scene.pass(120s);
  CHECK_FALSE(client.connection->is_cancelled);
  CHECK(client.connection->said.size() == 12);
  client.heard<port::Ping>();

  SECTION("until they are made") {
    scene.service->finish(0);
    CHECK(client.connection->is_paused);
    scene.service->finish(1);
    CHECK_FALSE(client.connection->is_paused);
  }
  SECTION("until they wait for room") {
    for (const auto& request : scene.service->requests)
      request->wait_observer->waits(request->call_number, false);
    CHECK_FALSE(client.connection->is_paused);
  }
  scene.pass(61s);
  CHECK(client.connection->is_cancelled);
  CHECK(scene.lines() ==
        std::vector<std::string>{
            "client tcp://192.0.2.1:9, user \"ann\": timeout: the client was silent for 60 s"});
  client.handler->on_end(errc::closed);
}

TEST_CASE("server: clients of a peer that is in no cluster any more, or not yet, are sent away") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  scene.pass(1s);
  CHECK_FALSE(client.connection->is_closed);
  scene.service->is_turned_away = true;
  scene.pass(1s);
  CHECK(client.connection->is_closed);
  const StagedClient early(scene, "ann");
  CHECK(early.connection->is_closed);
  early.heard<port::Greeting>();
  CHECK(scene.lines().size() == 1);
  // One that was in it says so, to those whom it knows.
  scene.service->was_taken_in = true;
  const StagedClient late(scene, "ann");
  CHECK(late.connection->is_closed);
  const Error told = late.heard<port::Refusal>().error;
  CHECK(told == errc::peer_rejected);
  CHECK(told.detail == "this server is no longer a member of the cluster");
  CHECK(StagedClient(scene, "bob").heard<port::Refusal>().error == errc::auth_failed);
  scene.service->is_turned_away = false;
  scene.pass(1s);
  CHECK_FALSE(StagedClient(scene, "ann").connection->is_closed);
}

TEST_CASE("server: a pong names the active leader, when that is another peer") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  client.say(port::Ping{7});
  CHECK_FALSE(client.heard<port::Pong>().leader);
  scene.service->serving = port::Server{PeerId(2), "tls://b:1"};
  client.say(port::Ping{8});
  const auto pong = client.heard<port::Pong>();
  CHECK(pong.number == 8);
  CHECK(pong.leader == scene.service->serving);
}

TEST_CASE("server: messages that a client has asked for go out as it takes them") {
  const bool again = GENERATE(false, true);
  StagedServer scene;
  const StagedClient client(scene, "ann");
  for (std::uint64_t i = 1; i <= 4; ++i) client.receive(i);
  const SharedBytes body = SharedBytes::allocate(20 * mebibyte).first;
  for (const auto& request : scene.service->requests) {
    request->reply.grants.resize(1);
    request->reply.grants[0].payload.bytes = body;
  }
  client.connection->said.clear();
  for (std::size_t i = 0; i < 3; ++i) scene.service->finish(i);
  CHECK(client.connection->said.size() == 1);
  CHECK(client.connection->is_paused);
  client.read();
  CHECK(client.connection->said.size() == 2);
  CHECK(client.heard<port::Answer>().number == 2);
  CHECK(client.connection->is_paused);

  // What the client never got goes back, but for what he may ask for again.
  for (const std::size_t i : {2, 3})
    scene.service->requests[i]->get<node::ReceiveRequest>().attempt_id = again ? "a" : "";
  client.handler->on_end(errc::unreachable);
  CHECK(scene.service->cancelled == 1);
  scene.service->finish(3);
  CHECK(scene.service->requests.size() == (again ? 4 : 6));
  for (std::size_t i = 4; i < scene.service->requests.size(); ++i) {
    const auto& release = scene.service->requests[i]->get<node::SettleRequest>();
    CHECK(release.kind == node::Kind::settle);
    CHECK(release.verb == engine::Verb::release);
    CHECK(release.items.at(0).value_ms == engine::released_unseen);
  }
  CHECK(scene.lines().empty());
}

TEST_CASE("server: large answers to queries go out as the client reads, and before received messages") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  const SharedBytes message = client.message(10 * mebibyte);
  client.receive(100);
  client.send(101, 1);
  for (std::uint64_t i = 1; i <= 5; ++i) client.list(i, message);
  client.connection->said.clear();
  for (std::size_t i = 2; i < 7; ++i) scene.service->finish(i);
  scene.service->finish(0);
  CHECK(client.connection->said.size() == 2);

  // A send is answered at once, but no further call is read while answers to queries are held back.
  client.connection->unsent = 2 * mebibyte;
  scene.service->finish(1);
  CHECK(client.heard<port::Answer>().number == 101);
  CHECK(client.connection->is_paused);

  client.read();
  CHECK(client.connection->said.size() == 5);
  CHECK(client.heard<port::Answer>().number == 4);
  CHECK(client.connection->is_paused);
  client.read();
  CHECK(client.connection->said.size() == 7);
  CHECK(client.heard<port::Answer>().number == 100);
  CHECK_FALSE(client.connection->is_paused);
  CHECK(scene.lines().empty());
}

TEST_CASE("server: the answers to queries that wait for a client are limited in bytes") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  const SharedBytes message = client.message(16 * mebibyte);
  for (std::uint64_t i = 1; i <= 33; ++i) client.list(i, message);
  client.connection->unsent = 32 * mebibyte;
  std::size_t held = 0;
  while (held < 33 && !client.connection->is_cancelled) scene.service->finish(held++);
  CHECK(held == 32);
  CHECK(client.connection->is_cancelled);
  client.handler->on_end(errc::closed);
}

TEST_CASE("server: a client that stops in the middle of its backlog is taken for silent") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  client.list(1, client.message(10 * mebibyte));
  client.connection->unsent = 10 * mebibyte;
  scene.service->finish(0);
  CHECK(client.connection->is_paused);
  client.connection->unsent = 8 * mebibyte;
  scene.pass(59s);
  CHECK_FALSE(client.connection->is_cancelled);
  scene.pass(3s);
  CHECK(client.connection->is_cancelled);
  client.handler->on_end(errc::closed);
}

TEST_CASE("server: a cancellation states whether the call may be retried") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  client.receive(1);
  client.say(port::CancelCall{.number = 1, .may_ask_again = true});
  CHECK(scene.service->cancelled == 1);
  CHECK(scene.service->may_ask_again);
  client.say(port::CancelCall{.number = 1});
  CHECK(scene.service->cancelled == 2);
  CHECK_FALSE(scene.service->may_ask_again);
}

TEST_CASE("server: undelivered messages are released with their lease epochs and seals (S23)") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  client.receive(1);
  auto& receive = scene.service->requests.at(0)->get<node::ReceiveRequest>();
  receive.reply.grants.resize(1);
  receive.epochs = {3};
  receive.seals = {9};
  client.handler->on_end(errc::unreachable);
  scene.service->finish(0);
  REQUIRE(scene.service->requests.size() == 2);
  const auto& release = scene.service->requests[1]->get<node::SettleRequest>();
  REQUIRE(release.kind == node::Kind::settle);
  CHECK(release.epochs == std::vector<std::uint32_t>{3});
  CHECK(release.seals == std::vector<std::uint64_t>{9});
}

TEST_CASE("server: a slow consumer is disconnected before it exhausts memory") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  client.connection->unsent = 32 * mebibyte;
  const SharedBytes body = client.message(16 * mebibyte);
  for (std::size_t i = 0; i < 40; ++i) {
    client.receive(i + 1);
    const auto& request = scene.service->requests[i];
    request->reply.grants.resize(1);
    request->reply.grants[0].payload.bytes = body;
  }
  std::size_t held = 0;
  while (held < 40 && !client.connection->is_cancelled) scene.service->finish(held++);
  CHECK(held == 32);
  client.handler->on_end(errc::closed);
  CHECK(scene.lines() ==
        std::vector<std::string>{"client tcp://192.0.2.1:9, user \"ann\": slow_consumer: the "
                                 "client is not reading the messages that it requested"});
}

/// Everything that a client may ask of a shard of queues.
struct CallsToAShard {
  explicit CallsToAShard(const SharedBytes& message) : item{.payload = message.bytes(), .own = &message} {
    const engine::PutSchedule schedule{.queue = queue,
                                       .name = "s",
                                       .specification = "every 1h",
                                       .zone = "UTC",
                                       .anchor = {},
                                       .item = item,
                                       .runs_ms = {}};
    add(engine::Send{.queue = queue, .items = {&item, 1}});
    add(engine::Receive{.queue = queue});
    add(engine::ReceiveSeveral{.queues = {&from, 1}});
    add(engine::Settle{.queue = queue, .items = {&lease, 1}});
    add(engine::Kick{.queue = queue, .ids = {}});
    add(engine::Purge{queue});
    add(engine::Cancel{queue, {&id, 1}});
    add(engine::Transact{{&part, 1}});
    add(engine::ChangeGroup{.queue = queue, .group_id = as_bytes("g")});
    add(engine::StartRedrive{.queue = queue});
    add(engine::StopRedrive{queue});
    add(schedule);
    add(engine::RemoveSchedule{queue, "s"});
    add(engine::OpenSession{SessionId(7)});
    add(engine::CloseSession{SessionId(7)});
    bodies.emplace_back(engine::Command{{.session = SessionId(7), .principal = {}}, engine::Tick{}});
    for (const auto question :
         {port::Question::facts, port::Question::page, port::Question::get, port::Question::explain,
          port::Question::groups, port::Question::redrive_status, port::Question::schedules,
          port::Question::outcome}) {
      bodies.emplace_back(
          port::Ask{.question = question, .queue = queue, .name = {}, .after = {}, .page = {}});
    }
  }
  CallsToAShard(const CallsToAShard&) = delete;
  CallsToAShard& operator=(const CallsToAShard&) = delete;

  void add(const engine::CommandBody& body) { bodies.emplace_back(engine::Command{{}, body}); }

  // What the commands point to.
  const QueueId queue{1};
  const engine::SendItem item;
  const engine::SettleItem lease;
  const engine::WeightedQueue from{.queue = queue};
  const MessageId id;
  const engine::Transact::Part part{.queue = queue, .erases = {}, .sends = {&item, 1}};
  std::vector<std::variant<engine::Command, port::Ask>> bodies;
};

TEST_CASE("server: a call to a shard that has no queues is refused, whatever it asks") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  const SharedBytes message = client.message(1);
  const CallsToAShard calls(message);
  const port::LeaseProof proof;
  port::Call call{.number = 1, .shard = {}, .proofs = {&proof, 1}, .body = {}};
  for (const auto& body : calls.bodies) {
    INFO("command " << (body.index() == 0 ? std::get<0>(body).body.index() : 0) << ", call " << call.number);
    call.body = body;
    call.shard = catalog_shard;
    client.say(call);
    CHECK(scene.service->requests.empty());
    CHECK(client.heard<port::Answer>().error == errc::invalid_argument);
    ++call.number;
    call.shard = data_shard;
    client.say(call);
    CHECK(scene.service->requests.size() == 1);
    scene.service->requests.at(0)->wait_observer = {};
    scene.service->finish(0);
    scene.service->requests.clear();
    ++call.number;
  }
  // What is the node's goes to no shard.
  call.shard = catalog_shard;
  call.body =
      port::Ask{.question = port::Question::list_queues, .queue = {}, .name = {}, .after = {}, .page = {}};
  client.say(call);
  CHECK(scene.service->requests.size() == 1);
}

TEST_CASE("server: a request with an out-of-range outcome timeout is rejected (S77)") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  const SharedBytes message = client.message(1);
  constexpr std::int64_t most = limits::request_timeout_max.count();
  std::uint64_t number = 0;
  for (const std::int64_t wait : {std::int64_t{0}, std::int64_t{-1}, -most}) {
    client.send(++number, message, WallTime{wait});
    CHECK(scene.service->requests.size() == number);
  }
  const std::size_t good = number;
  for (const std::int64_t wait : {-most - 1, INT64_MIN, std::int64_t{1}, INT64_MAX}) {
    client.send(++number, message, WallTime{wait});
    CHECK(scene.service->requests.size() == good);
    CHECK(client.heard<port::Answer>().error == errc::invalid_argument);
  }
}

TEST_CASE("server: bytes that a message has and does not show count against its queue's limits (S13, S15)") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  const auto counted = [&](const SharedBytes& message) {
    client.send(scene.service->requests.size() + 1, message);
    return scene.service->requests.back()->get<node::SendRequest>().items.at(0).counted_bytes;
  };
  const SharedBytes plain = client.message(100);
  CHECK(counted(plain) == 100);
  // Sealed by a forger that knows the format.
  auto [padded, room] = SharedBytes::allocate(plain.size() + mebibyte);
  std::fill(room.begin(), room.end(), std::byte{0});
  std::memcpy(room.data(), plain.bytes().data(), plain.size());
  std::uint64_t root = 0;
  std::memcpy(&root, room.data(), sizeof root);
  const std::uint64_t seal = checksum(0, room.subspan(16)) ^ (root * 0x9e37'79b9'7f4a'7c15);
  std::memcpy(room.data() + 8, &seal, sizeof seal);
  CHECK(counted(padded) > mebibyte - 1024);

  std::vector<std::string> keys;
  for (std::size_t i = 0; i < limits::attributes_max; ++i) keys.push_back("key " + std::to_string(i + 10));
  std::vector<port::AttributeView> attributes;
  for (const std::string& key : keys) attributes.push_back({key, {}});
  const std::string longest(128, 'x');
  const port::MessageParts parts{.body = {},
                                 .attributes = attributes,
                                 .reply_to = std::string_view(longest).substr(0, limits::queue_name_size_max),
                                 .correlation_id = as_bytes(longest)};
  CHECK(counted(scene.service->codec().make_message(parts)) == port::counted_size(parts));
}

TEST_CASE("server: a rejected client gets the error code, and the log has the reason") {
  StagedServer scene;
  const std::string from = "client tcp://192.0.2.1:9";
  SECTION("for a wrong login") {
    const StagedClient client(scene, "bob\n\"");
    CHECK(client.connection->is_closed);
    const Error told = client.heard<port::Refusal>().error;
    CHECK(told.code == errc::auth_failed);
    CHECK(told.detail.empty());
    client.handler->on_end(errc::closed);
    CHECK(scene.lines() ==
          std::vector{from + R"(, user "bob\x0a\x22": auth_failed: what only the log may say)"});
  }
  SECTION("for another cluster") {
    const StagedClient client(scene);
    client.say(port::Hello{.cluster = ClusterId{{std::byte{1}}}});
    CHECK(client.heard<port::Refusal>().error.detail.empty());
    CHECK(scene.lines() == std::vector{from + ": peer_rejected: this server belongs to another cluster"});
  }
  SECTION("for another version, which he may know") {
    const StagedClient client(scene);
    client.say(port::Hello{.version_min = 8, .version_max = 9, .cluster = {}});
    const std::string versions = "the client speaks versions 8 to 9, this server 1 to 1";
    CHECK(client.heard<port::Refusal>().error.detail == versions);
    CHECK(scene.lines() == std::vector{from + ": version_mismatch: " + versions});
  }
  SECTION("for saying nothing") {
    const StagedClient client(scene);
    scene.pass(10s);
    CHECK(client.connection->is_cancelled);
    client.handler->on_end(errc::closed);
    CHECK(scene.lines() == std::vector{from + ": timeout: the client did not log in within the time limit"});
  }
  SECTION("by the transport") {
    const StagedClient client(scene);
    client.handler->on_end(Error(errc::frame_too_large, "a frame"));
    CHECK(scene.lines() == std::vector{from + ": frame_too_large: a frame"});
  }
}

TEST_CASE("server: no client in a burst of connections is rejected because others came first") {
  StagedServer scene;
  std::list<StagedClient> crowd;
  for (int i = 0; i < 1'000; ++i) crowd.emplace_back(scene);
  const auto turned_away = [&] {
    return std::count_if(crowd.begin(), crowd.end(),
                         [](const StagedClient& client) { return client.connection->is_cancelled; });
  };
  scene.pass(20s);
  CHECK(turned_away() == 0);
  crowd.back().say(port::Hello{.features = remote::feature_last_release, .cluster = {}});
  crowd.back().say(port::Login{.method = port::LoginMethod::password, .user = "ann", .proof = "x"});
  CHECK(crowd.back().heard<port::Welcome>().principal == PrincipalId(7));
  scene.pass(11s);
  CHECK(turned_away() == 999);
}

TEST_CASE("server: a connection accepted during shutdown is closed without a refusal") {
  StagedServer scene;
  const auto connection = std::make_shared<StagedConnection>();
  std::shared_ptr<port::ConnectionHandler> handler;
  scene.transport->latecomer = [&] { handler = scene.transport->acceptor(connection); };
  scene.server->close();
  REQUIRE(handler != nullptr);
  CHECK(connection->is_closed);
  CHECK(connection->said.empty());
  handler->on_end(errc::closed);
}

TEST_CASE("server: it closes in time, also with a connection that does not end (S56)") {
  StagedServer scene;
  const StagedClient client(scene, "ann");
  const SteadyTime begin = scene.sim.clock()->steady();
  scene.server->close(begin + 1s);
  CHECK(scene.sim.clock()->steady() == begin + 1s);
  CHECK(client.connection->is_closed);
  client.handler->on_end(errc::closed);
}

TEST_CASE("server: logging of rejected connections is rate-limited") {
  StagedServer scene;
  for (int i = 0; i < 1'000; ++i) StagedClient(scene, "bob").handler->on_end(errc::closed);
  CHECK(scene.lines().size() == 20);
  scene.pass(10s);
  CHECK(scene.lines().size() == 21);
  CHECK(scene.lines().back() == "980 more clients were rejected or disconnected");
  const StagedClient client(scene, std::string(1'000, 'b'));
  CHECK(scene.lines().size() == 22);
  CHECK(scene.lines().back().size() < 300);
}

}  // namespace
}  // namespace peerq::remote
