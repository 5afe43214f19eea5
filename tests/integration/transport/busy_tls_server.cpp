// A TLS server that is behind with its handshakes.

#include <openssl/ssl.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "integration/support/recorder.hpp"
#include "peerq/transports/tcp.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/raw_socket.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// Its thread is blocked from the first connection until `resume` is set.
struct BusyTlsServer {
  BusyTlsServer() {
    auto acceptor = [this, resumed = resume.get_future().share()](std::shared_ptr<port::Connection> one) {
      resumed.wait();
      connections.push_back(std::move(one));
      return std::make_shared<Recorder>();
    };
    listener = transport->listen("tls://127.0.0.1:0", {}, std::move(acceptor)).value();
  }

  const TemporaryDirectory directory;
  const CertificateFiles files = self_signed(directory.path(), "server");
  const std::shared_ptr<port::Transport> transport =
      make_tcp_transport({.tls = {files.certificate, files.key}});
  std::vector<std::shared_ptr<port::Connection>> connections;
  std::unique_ptr<port::Listener> listener;
  std::promise<void> resume;
};

std::string client_hello_bytes() {
  const std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  const std::unique_ptr<SSL, void (*)(SSL*)> ssl(SSL_new(context.get()), SSL_free);
  BIO* const out = BIO_new(BIO_s_mem());
  SSL_set_bio(ssl.get(), BIO_new(BIO_s_mem()), out);
  REQUIRE(SSL_connect(ssl.get()) == -1);
  std::string bytes(BIO_ctrl_pending(out), '\0');
  REQUIRE(BIO_read(out, bytes.data(), static_cast<int>(bytes.size())) > 0);
  return bytes;
}

/// Blocks handshakes inside OpenSSL, where they create their sessions, as a lack of CPU time would.
class HandshakeHolder {
 public:
  HandshakeHolder() {
    is_holding = true;
    held_count = 0;
  }
  HandshakeHolder(const HandshakeHolder&) = delete;
  HandshakeHolder& operator=(const HandshakeHolder&) = delete;
  ~HandshakeHolder() {
    is_holding = false;
    is_holding.notify_all();
  }

  /// Call it before any other thread uses OpenSSL.
  static void install() { REQUIRE(SSL_SESSION_get_ex_new_index(0, nullptr, hold, nullptr, nullptr) >= 0); }
  static bool holds_one() { return held_count > 0; }

 private:
  static void hold(void*, void*, CRYPTO_EX_DATA*, int, long, void*) {
    ++held_count;
    is_holding.wait(true);
  }

  static inline std::atomic<bool> is_holding{false};
  static inline std::atomic<int> held_count{0};
};

}  // namespace

TEST_CASE("a slow step of a TLS handshake holds up no frames, even when its dial is cancelled") {
  HandshakeHolder::install();
  const TemporaryDirectory directory;
  const CertificateFiles files = self_signed(directory.path(), "server");
  const auto server = make_tcp_transport({.tls = {files.certificate, files.key}, .first_byte_time = {}});
  const auto client = make_tcp_transport({.tls = {.authority_file = files.certificate}});
  RecordingHost host(*server, "tls://127.0.0.1:0");
  const auto established = dial(*client, host.address());
  REQUIRE(host.accepted(0).recorder->opens());

  auto holder = std::make_unique<HandshakeHolder>();
  const auto slow = dial(*client, host.address());
  REQUIRE(eventually(HandshakeHolder::holds_one));
  const auto queued = dial(*client, host.address());
  slow.connection->cancel();
  for (std::size_t i = 0; i != 2; ++i) {  // The first frame may overtake the cancellation.
    REQUIRE(send_text(*host.accepted(0).connection, "heartbeat"));
    REQUIRE(established.recorder->frame(i) == "heartbeat");
  }
  holder.reset();
  CHECK(slow.recorder->end() == errc::closed);
  CHECK(queued.recorder->opens());
}

TEST_CASE("a busy TLS server spends no handshake on a client that has given up") {
  BusyTlsServer server;
  const std::string hello = client_hello_bytes();
  RawSocket gone(server.listener->address());
  RawSocket waiting(server.listener->address());
  REQUIRE(gone.write(as_bytes(hello)));
  REQUIRE(::shutdown(gone.handle(), SHUT_WR) == 0);
  REQUIRE(waiting.write(as_bytes(hello)));
  server.resume.set_value();
  std::array<std::byte, 64> answer{};
  CHECK(gone.read(answer) == 0);
  CHECK(waiting.read(answer) > 0);
}

TEST_CASE("a dial waits for a busy TLS server until its handshake timeout") {
  BusyTlsServer server;
  const auto transport = make_tcp_transport({.tls = {.authority_file = server.files.certificate}});
  const std::string& address = server.listener->address();
  const auto patient = dial(*transport, address, {.timeout = 1s, .handshake_timeout = wait_limit});
  CHECK(dial(*transport, address, {.timeout = 1s}).recorder->end() == errc::timeout);
  CHECK(dial(*transport, address, {.timeout = wait_limit, .handshake_timeout = 100ms}).recorder->end() ==
        errc::timeout);
  server.resume.set_value();
  CHECK(patient.recorder->opens());
}

}  // namespace peerq::test
