// https://.

#include <catch2/catch_test_macros.hpp>
#include <filesystem>

#include "interfaces/http/server/echo_server.hpp"
#include "support/certificates.hpp"

namespace peerq::test {

namespace {

struct HttpsFiles {
  HttpOptions options() const { return EchoServer::patient({.tls = {server.certificate, server.key}}); }

  TemporaryDirectory directory;
  Authority authority{directory.path(), "authority"};
  CertificateFiles server = authority.issue("server");
};

}  // namespace

TEST_CASE("server: https carries large bodies over TLS 1.2 and 1.3, and nothing older") {
  const HttpsFiles files;
  const EchoServer echo(files.options());
  const std::string body(std::size_t{6} << 20, 'b');
  for (const int version : {0x0303, 0x0304}) {
    HttpClient client = echo.connect({.authority_file = files.authority.file(), .max_version = version});
    CHECK((client.request({"PUT", "/", {}, body}).body == "PUT /  " + body));
    CHECK(client.request({}).header("client") == "127.0.0.1 loopback encrypted");
    CHECK(client.request({"PUT", "/", {}, body + body}).status == 413);
  }
  CHECK(echo.connect({.authority_file = files.authority.file(), .max_version = 0x0302}).request({}).status ==
        0);
}

TEST_CASE("server: a client with the wrong scheme fails without waiting for a timeout") {
  const HttpsFiles files;
  CHECK(EchoServer(files.options()).connect().request({}).body == "this port needs https://\n");
  CHECK(EchoServer().connect({files.authority.file()}).request({}).status == 0);
}

TEST_CASE("server: a TLS client that leaves stops its request") {
  const HttpsFiles files;
  EchoServer echo(files.options());
  echo.connect({files.authority.file()}).send({.target = "/hold"});
  const EchoServer::Held held = echo.take_held();
  CHECK(eventually([&] { return held.stop.stop_requested(); }));
}

TEST_CASE("server: https can require a client certificate") {
  const HttpsFiles files;
  HttpOptions options = files.options();
  options.tls.authority_file = files.authority.file();
  options.tls.require_client_certificate = true;
  const EchoServer echo(options);
  const auto status_with = [&](const CertificateFiles& own) {
    return echo.connect({files.authority.file(), own.certificate, own.key}).request({}).status;
  };
  CHECK(status_with(files.authority.issue("client")) == 200);
  CHECK(status_with(self_signed(files.directory.path(), "other")) == 0);
  CHECK(status_with({}) == 0);
}

TEST_CASE("server: replaced TLS files are used once they are complete") {
  const HttpsFiles files;
  const EchoServer echo(files.options());
  const Authority next(files.directory.path(), "next");
  const CertificateFiles renewed = next.issue("renewed");
  std::filesystem::rename(renewed.certificate, files.server.certificate);
  CHECK(echo.connect({files.authority.file()}).request({}).status == 200);
  CHECK(echo.log->has("keeps using the previous TLS files"));
  std::filesystem::rename(renewed.key, files.server.key);
  CHECK(eventually([&] { return echo.connect({next.file()}).request({}).status == 200; }));
}

TEST_CASE("server: start refuses unusable TLS files") {
  const HttpsFiles files;
  const ServedNode served;
  const auto code_of = [&served](const TlsOptions& tls) {
    const auto started = HttpServer::start(served.node, {"https://127.0.0.1:0"}, {.tls = tls});
    REQUIRE(!started);
    return started.error().code;
  };
  const auto& [certificate, key] = files.server;
  CHECK(code_of({certificate, files.directory.inside("missing")}) == errc::invalid_argument);
  CHECK(code_of({certificate, files.authority.issue("other").key}) == errc::invalid_argument);
  CHECK(code_of({certificate, files.authority.issue("ed", {.key_type = "ED25519"}).key}) ==
        errc::invalid_argument);
  CHECK(code_of({key, key}) == errc::invalid_argument);
  CHECK(code_of({certificate, key, "", true}) == errc::config_insecure);
  std::filesystem::permissions(key, std::filesystem::perms::others_read, std::filesystem::perm_options::add);
  CHECK(code_of({certificate, key}) == errc::config_insecure);
}

}  // namespace peerq::test
