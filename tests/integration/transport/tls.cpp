// The connections that TLS must reject, and the error on each side. The rest is in
// tests/properties/conformance/transport_tls.cpp.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <deque>
#include <filesystem>
#include <fstream>
#include <thread>
#include <vector>

#include "integration/support/recorder.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/transports/tcp.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/raw_socket.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

namespace {

using Catch::Matchers::ContainsSubstring;

constexpr const char* any_port = "tls://127.0.0.1:0";

/// An authority, and options for both sides that work; each test spoils something.
struct TlsScene {
  TemporaryDirectory directory;
  Authority authority{directory.path(), "authority"};
  TcpOptions server = with(authority.issue("server"));
  TcpOptions client = trusting(authority.file());

  TcpOptions with(const CertificateFiles& files) const {
    TcpOptions options = trusting(authority.file());
    options.tls.certificate_file = files.certificate;
    options.tls.key_file = files.key;
    return options;
  }
  static TcpOptions trusting(const std::string& authority_file) {
    return {.tls = {.authority_file = authority_file}};
  }
};

/// How a connection between these two ends, on both sides.
struct BothEnds {
  Error dialling;
  Error listening;
};

BothEnds ends_of(const TcpOptions& client, const TcpOptions& server, const std::string& host = "127.0.0.1") {
  const auto listening = make_tcp_transport(server);
  const auto dialling = make_tcp_transport(client);
  RecordingHost there(*listening, any_port);
  const auto port = there.address().substr(there.address().rfind(':'));
  const auto here = dial(*dialling, "tls://" + host + port);
  return {here.recorder->end(), there.accepted(0).recorder->end()};
}

void check_refused(const BothEnds& ends, const std::string& dialling, const std::string& listening) {
  CHECK(ends.dialling == errc::peer_rejected);
  CHECK_THAT(ends.dialling.detail, ContainsSubstring(dialling));
  CHECK(ends.listening == errc::peer_rejected);
  CHECK_THAT(ends.listening.detail, ContainsSubstring(listening));
}

}  // namespace

TEST_CASE("both sides of a TLS connection know the other's name and one secret") {
  TlsScene scene;
  scene.server.tls.require_client_certificate = true;
  const auto listening = make_tcp_transport(scene.server);
  const auto dialling = make_tcp_transport(
      scene.with(scene.authority.issue("worker", {.common_name = "worker-7", .other_names = ""})));
  RecordingHost host(*listening, any_port);
  const auto here = dial(*dialling, host.address());
  REQUIRE(here.recorder->opens());
  const auto there = host.accepted(0);
  REQUIRE(there.recorder->opens());
  CHECK(here.connection->peer().is_private);
  CHECK(here.connection->peer().certificate_name == "localhost");  // an alternative name
  CHECK(here.connection->peer().certificate_hosts ==
        std::vector<std::string>{"localhost", "127.0.0.1", "::1"});
  CHECK(there.connection->peer().certificate_name == "worker-7");  // the common name, as there is no other
  REQUIRE(here.connection->peer().channel_binding.has_value());
  CHECK(here.connection->peer().channel_binding == there.connection->peer().channel_binding);

  const auto second = dial(*dialling, host.address());
  REQUIRE(second.recorder->opens());
  CHECK(second.connection->peer().channel_binding != here.connection->peer().channel_binding);
}

TEST_CASE("a server sends an intermediate certificate from its own file or from its authorities") {
  const TlsScene scene;
  const Authority intermediate(scene.directory.path(), "intermediate", &scene.authority);
  const TcpOptions server = scene.with(intermediate.issue("leaf"));
  const std::string root = scene.directory.inside("root.crt");
  std::filesystem::copy_file(scene.authority.file(), root);
  const std::string& file = GENERATE(false, true) ? server.tls.authority_file : server.tls.certificate_file;
  std::ofstream(file, std::ios::app) << std::ifstream(intermediate.file()).rdbuf();
  const auto listening = make_tcp_transport(server);
  const auto dialling = make_tcp_transport(TlsScene::trusting(root));
  RecordingHost host(*listening, any_port);
  CHECK(dial(*dialling, host.address()).recorder->opens());
}

TEST_CASE("a server's certificate is refused for each thing that is wrong with it") {
  TlsScene scene;
  SECTION("expired") {
    const auto server = scene.with(scene.authority.issue("expired", {.is_expired = true}));
    check_refused(ends_of(scene.client, server), "certificate has expired", "certificate expired");
  }
  SECTION("for another name") {
    const auto server = scene.with(scene.authority.issue("other", {.other_names = "DNS:example.org"}));
    check_refused(ends_of(scene.client, server, "localhost"), "hostname mismatch",
                  "rejected the TLS connection");
  }
  SECTION("for another address") {
    const auto server = scene.with(scene.authority.issue("other", {.other_names = "DNS:localhost"}));
    check_refused(ends_of(scene.client, server), "IP address mismatch", "rejected the TLS connection");
  }
  SECTION("self-signed") {
    const auto server = scene.with(self_signed(scene.directory.path(), "alone"));
    check_refused(ends_of(scene.client, server), "self-signed certificate", "unknown ca");
  }
  SECTION("signed by another authority") {
    const Authority untrusted(scene.directory.path(), "untrusted");
    const auto server = scene.with(untrusted.issue("foreign"));
    check_refused(ends_of(scene.client, server), "unable to get local issuer certificate", "unknown ca");
  }
  SECTION("of an authority that only the system could know") {
    check_refused(ends_of({}, scene.server), "certificate is not accepted", "unknown ca");
  }
}

TEST_CASE("a listener refuses clients without an acceptable certificate") {
  TlsScene scene;
  scene.server.tls.require_client_certificate = true;
  SECTION("none") {
    check_refused(ends_of(scene.client, scene.server), "certificate required", "presented no certificate");
  }
  SECTION("of another authority") {
    const Authority untrusted(scene.directory.path(), "untrusted");
    const auto client = scene.with(untrusted.issue("foreign"));
    check_refused(ends_of(client, scene.server), "unknown ca", "unable to get local issuer certificate");
  }
  SECTION("of another authority, where none is required") {
    scene.server.tls.require_client_certificate = false;
    const Authority untrusted(scene.directory.path(), "untrusted");
    const auto client = scene.with(untrusted.issue("foreign"));
    check_refused(ends_of(client, scene.server), "unknown ca", "unable to get local issuer certificate");
  }
}

TEST_CASE("a client without TLS 1.3 is refused, and sessions are not resumed") {
  const TlsScene scene;
  const auto listening = make_tcp_transport(scene.server);
  RecordingHost host(*listening, any_port);
  const RawTls old(host.address(), {.version_max = TLS1_2_VERSION});
  CHECK(!old.is_open());
  const Error why = host.accepted(0).recorder->end();
  CHECK(why == errc::peer_rejected);
  CHECK_THAT(why.detail, ContainsSubstring("does not speak TLS 1.3"));

  RawTls client(host.address());
  REQUIRE(client.is_open());
  const auto there = host.accepted(1);
  REQUIRE(there.recorder->opens());
  REQUIRE(send_text(*there.connection, "hello"));
  std::array<std::byte, 100> room{};
  REQUIRE(client.read(room) != 0);  // a ticket would have come before
  CHECK(SSL_SESSION_is_resumable(SSL_get0_session(client.handle())) == 0);
}

TEST_CASE("tcp:// and tls:// that meet say so") {
  const TlsScene scene;
  const auto listening = make_tcp_transport(scene.server);
  const auto dialling = make_tcp_transport(scene.client);
  const auto port_of = [](const std::string& address) { return address.substr(address.find("://")); };
  SECTION("plain text on the port of TLS") {
    RecordingHost host(*listening, any_port);
    const auto here = dial(*dialling, "tcp" + port_of(host.address()));
    REQUIRE(send_text(*here.connection, "a secret"));
    const Error there = host.accepted(0).recorder->end();
    CHECK(there == errc::frame_invalid);
    CHECK_THAT(there.detail, ContainsSubstring("does not speak TLS"));
    const Error why = here.recorder->end();
    CHECK(why == errc::frame_invalid);
    CHECK_THAT(why.detail, ContainsSubstring("speaks TLS, but this is tcp://"));
  }
  SECTION("TLS on a plain port") {
    RecordingHost host(*listening, "tcp://127.0.0.1:0");
    const auto here = dial(*dialling, "tls" + port_of(host.address()));
    const Error there = host.accepted(0).recorder->end();
    CHECK(there == errc::frame_invalid);
    CHECK_THAT(there.detail, ContainsSubstring("speaks TLS, but this is tcp://"));
    const Error why = here.recorder->end();
    CHECK(why == errc::frame_invalid);
    CHECK_THAT(why.detail, ContainsSubstring("does not speak TLS, but this is tls://"));
  }
}

TEST_CASE("a TLS stream that is cut off is no clean end") {
  const TlsScene scene;
  const auto listening = make_tcp_transport(scene.server);
  RecordingHost host(*listening, any_port);
  {
    RawTls client(host.address());
    const SharedBytes frame = SharedBytes::copy(as_bytes("12345678"));
    REQUIRE(client.write(port::frame_head(frame.size())));
    REQUIRE(client.write(frame.bytes()));
  }
  const auto there = host.accepted(0).recorder;
  CHECK(there->frame(0) == "12345678");
  const Error why = there->end();
  CHECK(why == errc::unreachable);
  CHECK_THAT(why.detail, ContainsSubstring("cut off"));
}

TEST_CASE("a TLS client that says nothing is dropped, before and in its handshake") {
  TlsScene scene;
  TcpOptions impatient = scene.server;
  impatient.first_byte_time = std::chrono::milliseconds(200);
  const auto listening = make_tcp_transport(impatient);
  RecordingHost host(*listening, any_port);
  RawSocket silent(host.address());
  const Error nothing = host.accepted(0).recorder->end();
  CHECK(nothing == errc::timeout);
  CHECK_THAT(nothing.detail, ContainsSubstring("no data arrived in time"));

  scene.server.first_byte_time = std::chrono::seconds(30);
  scene.server.handshake_time = std::chrono::milliseconds(400);
  const auto patient = make_tcp_transport(scene.server);
  RecordingHost patient_host(*patient, any_port);
  RawSocket stuck(patient_host.address());
  const std::array<std::byte, 3> begin_of_record{std::byte{0x16}, std::byte{0x03}, std::byte{0x01}};
  const auto stuck_there = patient_host.accepted(0).recorder;
  std::this_thread::sleep_for(std::chrono::milliseconds(100));  // then it waits for the first byte
  stuck.write(begin_of_record);
  const Error unfinished = stuck_there->end();
  CHECK(unfinished == errc::timeout);
  CHECK_THAT(unfinished.detail, ContainsSubstring("no TLS handshake in time"));
}

TEST_CASE("a TLS client that sends new keys and no data is cut off, and others are served meanwhile") {
  const TlsScene scene;
  const auto listening = make_tcp_transport(scene.server);
  const auto dialling = make_tcp_transport(scene.client);
  RecordingHost host(*listening, any_port);
  const auto neighbour = dial(*dialling, host.address());
  REQUIRE(neighbour.recorder->opens());
  RawTls flooding(host.address());
  REQUIRE(flooding.is_open());
  // In full packets keys come faster than the other side can change its own.
  const int on = 1;
  REQUIRE(::setsockopt(SSL_get_fd(flooding.handle()), IPPROTO_TCP, TCP_CORK, &on, sizeof on) == 0);
  std::atomic<int> keys_left = 50'000;
  const std::jthread flood([&](const std::stop_token& stop) {
    while (!stop.stop_requested() && flooding.change_key()) --keys_left;
    keys_left = 0;
  });
  REQUIRE(eventually([&] { return keys_left <= 0; }));
  REQUIRE(send_text(*neighbour.connection, "hello"));
  CHECK(host.accepted(0).recorder->frame(0) == "hello");
  const Error why = host.accepted(1).recorder->end();
  CHECK(why == errc::frame_invalid);
  CHECK_THAT(why.detail, ContainsSubstring("no data"));
}

TEST_CASE("a TLS client that does not read the answers to its new keys is cut off") {
  const TlsScene scene;
  const auto listening = make_tcp_transport(scene.server);
  RecordingHost host(*listening, any_port);
  RawTls client(host.address());
  const auto there = host.accepted(0);
  REQUIRE(there.recorder->opens());
  const SharedBytes more_than_sockets_hold = SharedBytes::allocate(std::size_t{32} * 1024 * 1024).first;
  REQUIRE(there.connection->send({&more_than_sockets_hold, 1}));
  constexpr std::size_t frame_size = 4'000;
  REQUIRE(client.write(port::frame_head(frame_size)));
  const std::byte dripped{};
  for (std::size_t i = 1; i != frame_size && client.write({&dripped, 1}); ++i) {
    for (int keys = 0; keys != 10 && client.change_key(); ++keys) {
    }
  }
  CHECK(there.recorder->end() == errc::slow_consumer);
}

TEST_CASE("files that TLS cannot or must not use are named") {
  TlsScene scene;
  const auto error_of = [](const TcpOptions& options) {
    const auto listener =
        make_tcp_transport(options)->listen(any_port, {}, [](const auto&) { return nullptr; });
    return listener.error();
  };
  SECTION("a key that others can read") {
    REQUIRE(::chmod(scene.server.tls.key_file.c_str(), 0640) == 0);
    CHECK(error_of(scene.server) == errc::config_insecure);
    CHECK_THAT(error_of(scene.server).detail, ContainsSubstring(scene.server.tls.key_file));
  }
  SECTION("client certificates of nobody in particular") {
    scene.server.tls.authority_file.clear();
    scene.server.tls.require_client_certificate = true;
    CHECK(error_of(scene.server) == errc::config_insecure);
  }
  SECTION("no certificate") { CHECK(error_of({}) == errc::invalid_argument); }
  SECTION("no such file") {
    scene.server.tls.certificate_file = scene.directory.inside("missing");
    CHECK(error_of(scene.server) == errc::invalid_argument);
    CHECK_THAT(error_of(scene.server).detail, ContainsSubstring("missing"));
  }
  SECTION("the key of another certificate") {
    scene.server.tls.key_file = scene.authority.issue("another").key;
    CHECK(error_of(scene.server) == errc::invalid_argument);
  }
  SECTION("the dialling side gets the error when the connection ends") {
    const auto dialling = make_tcp_transport(TlsScene::trusting("/no/such/file"));
    const auto listening = make_tcp_transport(scene.server);
    RecordingHost host(*listening, any_port);
    const Error why = dial(*dialling, host.address()).recorder->end();
    CHECK(why == errc::invalid_argument);
    CHECK_THAT(why.detail, ContainsSubstring("/no/such/file"));
  }
}

TEST_CASE("new connections use certificates that were replaced, old ones live on") {
  const TlsScene scene;
  const auto listening = make_tcp_transport(scene.server);
  const auto dialling = make_tcp_transport(scene.client);
  RecordingHost host(*listening, any_port);
  const auto name_now = [&] {
    const auto connection = dial(*dialling, host.address());
    return connection.recorder->opens() ? connection.connection->peer().certificate_name : std::string();
  };
  const auto old = dial(*dialling, host.address());
  REQUIRE(old.recorder->opens());
  CHECK(old.connection->peer().certificate_name == "localhost");

  const auto renewed = scene.authority.issue("renewed", {.other_names = "DNS:renewed,IP:127.0.0.1"});
  std::filesystem::rename(renewed.certificate, scene.server.tls.certificate_file);
  CHECK(name_now() == "localhost");  // the key does not fit yet
  std::filesystem::rename(renewed.key, scene.server.tls.key_file);
  CHECK(name_now() == "renewed");
  REQUIRE(send_text(*old.connection, "still here"));
  CHECK(host.accepted(0).recorder->frame(0) == "still here");
}

TEST_CASE("tls: the frames of an open connection do not wait behind a crowd of handshakes") {
  constexpr int handshakes = 64;
  struct Counts {
    std::atomic<int> accepted{0};
    std::atomic<int> ended{0};
    std::atomic<int> ended_before_heartbeat{-1};
    std::atomic<bool> is_held{false};
  } counts;
  // Holds the transport's thread on request, so that everything that follows is ready at once.
  struct Counting final : port::ConnectionHandler {
    explicit Counting(Counts& own) : counts(own) {}
    void on_open() override {}
    void on_frame(SharedBytes frame) override {
      if (as_text(frame.bytes()) == "heartbeat") counts.ended_before_heartbeat = counts.ended.load();
      if (as_text(frame.bytes()) != "hold") return;
      counts.is_held = true;
      eventually([this] { return !counts.is_held; });
    }
    void on_end(const Error&) override { ++counts.ended; }
    Counts& counts;
  };
  TlsScene scene;
  scene.server.first_byte_time = {};
  std::vector<std::shared_ptr<port::Connection>> accepted;
  const auto listening = make_tcp_transport(scene.server);
  const auto dialling = make_tcp_transport(scene.client);
  const auto listener = listening->listen(any_port, {}, [&](std::shared_ptr<port::Connection> connection) {
    accepted.push_back(std::move(connection));
    ++counts.accepted;
    return std::make_shared<Counting>(counts);
  });
  const std::string address = listener.value()->address();
  std::deque<RawSocket> crowd;
  for (int i = 0; i < handshakes; ++i) crowd.emplace_back(address);
  REQUIRE(eventually([&] { return counts.accepted == handshakes; }));
  const auto beating = dial(*dialling, address);
  REQUIRE(beating.recorder->opens());
  const auto holding = dial(*dialling, address);
  REQUIRE(holding.recorder->opens());
  REQUIRE(send_text(*holding.connection, "hold"));
  REQUIRE(eventually([&] { return counts.is_held.load(); }));

  // Each of these handshakes fails in its next step, which makes the steps countable.
  for (RawSocket& socket : crowd) REQUIRE(socket.write(as_bytes(std::string_view("no client hello"))));
  REQUIRE(send_text(*beating.connection, "heartbeat"));
  REQUIRE(eventually([&] { return beating.connection->unsent_bytes() == 0; }));
  counts.is_held = false;
  REQUIRE(eventually([&] { return counts.ended == handshakes && counts.ended_before_heartbeat >= 0; }));
  CHECK(counts.ended_before_heartbeat <= 2);
}

}  // namespace peerq::test
