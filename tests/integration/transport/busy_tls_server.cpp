// A TLS server that is behind with its handshakes.

#include <sys/socket.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "integration/support/recorder.hpp"
#include "integration/support/temporary_directory.hpp"
#include "peerq/transports/tcp.hpp"
#include "support/certificates.hpp"
#include "support/raw_socket.hpp"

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

}  // namespace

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
  using namespace std::chrono_literals;
  BusyTlsServer server;
  const auto transport = make_tcp_transport({.tls = {.authority_file = server.files.certificate}});
  const std::string& address = server.listener->address();
  const auto patient = dial(*transport, address, {.timeout = 1s, .handshake_timeout = 60s});
  CHECK(dial(*transport, address, {.timeout = 1s}).recorder->end() == errc::timeout);
  CHECK(dial(*transport, address, {.timeout = 60s, .handshake_timeout = 100ms}).recorder->end() ==
        errc::timeout);
  server.resume.set_value();
  CHECK(patient.recorder->opens());
}

}  // namespace peerq::test
