// The warning and the metric for a certificate that is about to expire.

#include <catch2/catch_test_macros.hpp>
#include <cmath>
#include <ctime>
#include <memory>
#include <string>

#include "integration/support/recorded_log.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

TEST_CASE("http monitoring: the expiry of a certificate is logged and reported, and follows the files") {
  const auto log = std::make_shared<RecordedLog>();
  ServedNode served({.insecure = true}, {.observer = log});
  const auto days_left = [&served] {
    const std::string name = "\npeerq_certificate_expiry_timestamp_seconds ";
    const std::string page = served.get("/metrics").body;
    REQUIRE(page.contains(name));
    const double expiry = std::stod(page.substr(page.find(name) + name.size()));
    return std::round((expiry - static_cast<double>(std::time(nullptr))) / 86'400);
  };
  const TemporaryDirectory directory;
  const Authority authority(directory.path(), "authority");
  const auto serve = [&](const CertificateWishes& wishes) {
    const CertificateFiles files = authority.issue("server", wishes);
    return Server::start(served.node, {"tls://127.0.0.1:0"}, {.tls = {files.certificate, files.key}}).value();
  };
  CHECK(std::isinf(days_left()));

  SECTION("a third of its lifetime is left") {
    const Server server = serve({});
    CHECK(days_left() == 1);
    CHECK(log->count(LogLevel::warning, "certificate") == 0);
  }
  SECTION("its last day of a year") {
    const Server server = serve({.age_days = 364});
    CHECK(log->count(LogLevel::warning, "expires within 24 h") == 1);
  }
  SECTION("it has expired, and is renewed") {
    const Server server = serve({.is_expired = true});
    CHECK(days_left() == -1);
    authority.issue("server");
    CHECK(eventually([&] { return days_left() == 1; }));
    CHECK(log->count(LogLevel::error, "has expired") == 1);
  }
  SECTION("only https uses it") {
    const CertificateFiles files = authority.issue("server", {.age_days = 364});
    const HttpServer server =
        HttpServer::start(served.node, {"https://127.0.0.1:0"}, {.tls = {files.certificate, files.key}})
            .value();
    CHECK(days_left() == 1);
    CHECK(log->count(LogLevel::warning, server.addresses().front() + ": the TLS certificate") == 1);
  }
  SECTION("https listens before it has a node, and the certificate is renewed while no client connects") {
    const CertificateFiles files = authority.issue("server", {.is_expired = true});
    HttpServer server =
        HttpServer::listen({"https://127.0.0.1:0"}, {.tls = {files.certificate, files.key}}).value();
    REQUIRE(server.serve(served.node));
    REQUIRE(days_left() == -1);
    authority.issue("server");
    CHECK(eventually([&] { return days_left() == 1; }));
  }
  CHECK(std::isinf(days_left()));
}

}  // namespace peerq::test
