// How the hosts that log in with passwords share the queue of checks.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "peerq/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// Leaves each check pending until the test answers it.
struct HeldPasswordChecks final : port::Authenticator {
  void identify(std::shared_ptr<const port::User>, const port::Login&, const port::LoginContext&,
                Answer answer) override {
    pending.push_back(std::move(answer));
  }
  std::vector<Answer> pending;
};

TEST_CASE("logins: a host that sends wrong passwords leaves the queue of checks to the others") {
  const TemporaryDirectory directory;
  const Node node = Node::open({.data_dir = directory.inside("data")}).value();
  auto checks = std::make_unique<HeldPasswordChecks>();
  auto& pending = checks->pending;
  const auto authenticator =
      detail::make_client_authenticator(detail::Access::state(node)->service(), false, std::move(checks));
  int busy = 0;
  const auto refused_of = [&](int logins, const std::string& host) {
    port::Login login;
    login.method = port::LoginMethod::password;
    port::PeerIdentity client;
    client.is_private = true;
    for (int i = 0; i < logins; ++i) {
      client.address = "tls://" + host + ":" + std::to_string(1'000 + i);
      authenticator->identify({}, login, client, [&busy](const Result<remote::AcceptedLogin>& accepted) {
        if (accepted.error() == errc::auth_busy) ++busy;
      });
    }
    return std::exchange(busy, 0);
  };

  REQUIRE(refused_of(2, "127.0.0.2") == 0);
  pending.back()(errc::auth_failed);
  pending.pop_back();
  CHECK(refused_of(15, "127.0.0.2") == 0);
  CHECK(refused_of(1, "127.0.0.2") == 1);
  CHECK(refused_of(40, "127.0.0.3") == 0);
  pending.clear();
  CHECK(refused_of(40, "127.0.0.2") == 0);
}

}  // namespace
}  // namespace peerq::test
