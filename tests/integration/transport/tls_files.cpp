// Certificates and keys that cannot work are refused at the start; a failed reload is logged and changes
// nothing.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>

#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "integration/support/recorder.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

/// A node with a log, and an authority that issues certificates.
struct TlsFilesScene : LoggedNode {
  Authority authority{directory.path(), "authority"};

  TlsOptions options(const CertificateFiles& files) const {
    return {.certificate_file = files.certificate, .key_file = files.key, .authority_file = authority.file()};
  }
  Result<Server> serve(const CertificateFiles& files) const {
    return Server::start(node, {"tls://127.0.0.1:0"}, {.tls = options(files), .insecure = true});
  }
  /// The detail of the `invalid_argument` with which a server refuses the files.
  std::string refusal_of(const CertificateFiles& files) const {
    const auto server = serve(files);
    REQUIRE(server.error() == errc::invalid_argument);
    return server.error().detail;
  }
  /// The name in the certificate that a new connection is shown; empty if the handshake fails.
  std::string name_shown_by(const Server& server) const {
    const auto transport = make_tcp_transport({.tls = options({})});
    const auto dialled = dial(*transport, server.addresses().front());
    return dialled.recorder->opens() ? dialled.connection->peer().certificate_name : std::string();
  }
};

TEST_CASE("tls files: a server starts with a matching certificate and key, and with no other pair") {
  const TlsFilesScene scene;
  const std::vector<CertificateFiles> pairs{scene.authority.issue("rsa", {.key_type = "RSA"}),
                                            scene.authority.issue("ed25519", {.key_type = "ED25519"}),
                                            scene.authority.issue("ec"), scene.authority.issue("other_ec")};
  for (const auto& own : pairs) {
    CHECK(scene.name_shown_by(scene.serve(own).value()) == "localhost");
    for (const auto& other : pairs) {
      if (&other == &own) continue;
      CHECK_THAT(scene.refusal_of({own.certificate, other.key}),
                 ContainsSubstring(other.key + ": does not match `certificate_file` " + own.certificate));
    }
  }
}

TEST_CASE("tls files: a key that TLS 1.3 cannot sign with is refused") {
  const TlsFilesScene scene;
  const auto files = scene.authority.issue("server", {.key_type = "secp256k1"});
  CHECK_THAT(scene.refusal_of(files), ContainsSubstring(files.certificate + ": cannot be used with TLS 1.3"));
}

TEST_CASE("tls files: a missing file is called missing") {
  const TlsFilesScene scene;
  const auto files = scene.authority.issue("server");
  const std::string missing = scene.directory.inside("missing");
  CHECK(scene.refusal_of({missing, files.key}) ==
        "`certificate_file` " + missing + ": No such file or directory");
  CHECK(scene.refusal_of({files.certificate, ""}) == "`certificate_file` is set, but `tls.key_file` is not");
  std::filesystem::remove(scene.authority.file());
  CHECK(scene.refusal_of(files) ==
        "`authority_file` " + scene.authority.file() + ": No such file or directory");
}

TEST_CASE("tls files: a client with a mismatched key is told so") {
  const TlsFilesScene scene;
  const auto server = scene.serve(scene.authority.issue("server")).value();
  const CertificateFiles files{scene.authority.issue("client").certificate,
                               scene.authority.issue("other", {.key_type = "ED25519"}).key};
  const auto client = Client::connect(server.addresses(), {.tls = scene.options(files)});
  REQUIRE(client.error() == errc::invalid_argument);
  CHECK_THAT(client.error().detail, ContainsSubstring("does not match `certificate_file`"));
}

TEST_CASE("tls files: a failed reload keeps the old pair until the files match, and is logged once") {
  const TlsFilesScene scene;
  const auto files = scene.authority.issue("server");
  const auto server = scene.serve(files).value();
  const std::string key_type = GENERATE("P-256", "ED25519");
  const auto renewed =
      scene.authority.issue("renewed", {.other_names = "DNS:renewed,IP:127.0.0.1", .key_type = key_type});

  std::filesystem::rename(renewed.key, files.key);
  CHECK(scene.name_shown_by(server) == "localhost");
  CHECK(scene.name_shown_by(server) == "localhost");
  CHECK(scene.log->count(LogLevel::warning,
                         "cannot reload the TLS files, the previous ones stay in use: `tls.key_file` " +
                             files.key + ": does not match") == 1);

  std::filesystem::rename(renewed.certificate, files.certificate);
  CHECK(scene.name_shown_by(server) == "renewed");
  CHECK(scene.log->count(LogLevel::warning, "cannot reload") == 1);
  CHECK(scene.log->count(LogLevel::info, "reloaded the TLS files") == 1);
}

TEST_CASE("tls files: a client logs a failed reload too") {
  TlsFilesScene scene;
  scene.node.add_user("localhost").value();  // the name in the client's certificate
  const auto server = scene.serve(scene.authority.issue("server")).value();
  const auto files = scene.authority.issue("client");
  const auto log = std::make_shared<RecordedLog>();
  const ClientOptions options{.observer = log,
                              .transports = {make_tcp_transport({.tls = scene.options(files)})}};
  CHECK(Client::connect(server.addresses(), options).has_value());
  std::filesystem::remove(files.key);
  CHECK(Client::connect(server.addresses(), options).has_value());
  CHECK(log->count(LogLevel::warning, "`tls.key_file` " + files.key + ": No such file or directory") == 1);
}

}  // namespace
}  // namespace peerq::test
