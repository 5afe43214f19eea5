// Login: the same error for every failure, and a bound on its cost.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <future>
#include <memory>
#include <semaphore>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "adapters/security/authenticator.hpp"
#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "peerq/base/limits.hpp"
#include "support/library_threads.hpp"

using namespace peerq;
using port::Login;
using port::LoginMethod;

namespace {

std::shared_ptr<const port::User> user_with(std::string password, std::vector<PublicKey> keys) {
  engine::UserInfo info;
  info.name = "ann";
  info.row.principal = PrincipalId(7);
  info.row.password = std::move(password);
  info.row.keys = std::move(keys);
  return std::make_shared<const port::User>(std::move(info));
}

Result<PrincipalId> ask(port::Authenticator& authenticator, std::shared_ptr<const port::User> user,
                        const Login& login, const port::LoginContext& facts) {
  std::promise<Result<PrincipalId>> answer;
  authenticator.identify(std::move(user), login, facts,
                         [&answer](Result<PrincipalId> who) { answer.set_value(std::move(who)); });
  return answer.get_future().get();
}

/// Every check of a password waits until the test lets it go, and finds it right.
class SlowCredentials final : public port::Credentials {
 public:
  Result<std::string> hash(const port::Secret&) const override { return errc::not_supported; }
  bool is_password(const port::Secret&, const std::string&) const override {
    const int now = ++under_way;
    int most = most_at_once;
    while (now > most && !most_at_once.compare_exchange_weak(most, now)) {
    }
    begun.release();
    gate.acquire();
    --under_way;
    return true;
  }
  bool is_signed(std::string_view, std::string_view, std::span<const PublicKey>) const override {
    return true;
  }

  mutable std::counting_semaphore<> begun{0};
  mutable std::counting_semaphore<> gate{0};
  mutable std::atomic<int> under_way{0};
  mutable std::atomic<int> most_at_once{0};
};

}  // namespace

TEST_CASE("login: a password or a key tells who it is; all that is wrong is one error") {
  const std::shared_ptr<const port::Credentials> credentials = security::make_credentials();
  const auto authenticator = security::make_authenticator(credentials);
  const auto key = security::generate_login_key();
  const auto user = user_with(credentials->hash(port::Secret("right")).value(), {key->public_key()});
  port::LoginContext facts;
  facts.user = "ann";
  const auto signature = key->sign(port::login_text(facts));
  const std::string proof(as_text(signature));
  CHECK(ask(*authenticator, user, {LoginMethod::password, "ann", "right"}, facts).value() == PrincipalId(7));
  CHECK(ask(*authenticator, user, {LoginMethod::key, "ann", proof}, facts).value() == PrincipalId(7));

  const auto error = [&](std::shared_ptr<const port::User> who, LoginMethod method, std::string what) {
    const Error refused =
        ask(*authenticator, std::move(who), {method, "ann", std::move(what)}, facts).error();
    CHECK(refused.detail.empty());
    return refused.code;
  };
  CHECK(error(user, LoginMethod::password, "wrong") == errc::auth_failed);
  CHECK(error(user, LoginMethod::password, "") == errc::auth_failed);
  CHECK(error(user, LoginMethod::password, std::string(1 << 20, 'a')) == errc::auth_failed);
  CHECK(error(nullptr, LoginMethod::password, "right") == errc::auth_failed);
  CHECK(error(user_with("", {}), LoginMethod::password, "") == errc::auth_failed);
  CHECK(error(nullptr, LoginMethod::key, proof) == errc::auth_failed);
  CHECK(error(user_with("", {}), LoginMethod::key, proof) == errc::auth_failed);
  CHECK(error(user, LoginMethod::key, "") == errc::auth_failed);
  CHECK(error(user, LoginMethod::none, "") == errc::auth_required);
  // The same proof on another connection.
  facts.server_nonce[0] = std::byte{1};
  CHECK(error(user, LoginMethod::key, proof) == errc::auth_failed);
}

TEST_CASE("login: two passwords are checked at once, 64 wait, more are busy; keys do not wait") {
  const auto credentials = std::make_shared<SlowCredentials>();
  const auto authenticator = security::make_authenticator(credentials);
  const auto user = user_with("", {});
  const Login login{LoginMethod::password, "ann", "x"};
  std::atomic<std::size_t> good{0};
  std::atomic<std::size_t> busy{0};
  std::counting_semaphore<> answered{0};
  const auto begin = [&] {
    authenticator->identify(user, login, {}, [&](const Result<PrincipalId>& who) {
      if (who) ++good;
      if (!who && who.error() == errc::auth_busy) ++busy;
      answered.release();
    });
  };
  constexpr std::size_t taken = limits::password_checks_max + limits::password_checks_waiting_max;
  static_assert(taken == 66);
  for (std::size_t i = 0; i < taken; ++i) begin();
  for (std::size_t i = 0; i < limits::password_checks_max; ++i) credentials->begun.acquire();
  CHECK(busy == 0);
  begin();
  CHECK(busy == 1);
  CHECK(ask(*authenticator, user, {LoginMethod::key, "ann", "x"}, {}).has_value());
  credentials->gate.release(taken);
  for (std::size_t i = 0; i < taken + 1; ++i) answered.acquire();
  CHECK(good == taken);
  CHECK(credentials->most_at_once == static_cast<int>(limits::password_checks_max));
  credentials->gate.release();
  begin();
  answered.acquire();
  CHECK(good == taken + 1);
}

TEST_CASE("login: a thread exists only while a password is checked") {
  const auto credentials = std::make_shared<SlowCredentials>();
  const auto authenticator = security::make_authenticator(credentials);
  for (int round = 0; round < 3; ++round) {
    std::promise<bool> accepted;
    auto result = accepted.get_future();
    authenticator->identify(user_with("hash", {}), {LoginMethod::password, "ann", "right"}, {},
                            [accepted = std::move(accepted)](const Result<PrincipalId>& user) mutable {
                              accepted.set_value(user.has_value());
                            });
    credentials->begun.acquire();
    CHECK(test::library_threads() == std::multiset<std::string>{"peerq-login"});
    credentials->gate.release();
    CHECK(result.get());
    REQUIRE(test::threads_become({}));
  }
}

TEST_CASE("login: pending logins are completed when the server shuts down") {
  const auto credentials = std::make_shared<SlowCredentials>();
  auto authenticator = security::make_authenticator(credentials);
  std::atomic<int> good{0};
  std::atomic<int> closed{0};
  for (int i = 0; i < 5; ++i) {
    authenticator->identify(user_with("", {}), {LoginMethod::password, "ann", "x"}, {},
                            [&](const Result<PrincipalId>& who) {
                              if (who) ++good;
                              if (!who && who.error() == errc::closed) ++closed;
                            });
  }
  credentials->begun.acquire();
  credentials->begun.acquire();
  std::thread releaser([&] {
    std::this_thread::yield();
    credentials->gate.release(5);
  });
  authenticator.reset();
  releaser.join();
  CHECK(good + closed == 5);
  CHECK(good >= 2);
}

TEST_CASE("login: the last answer may end who gave it") {
  auto authenticator = security::make_authenticator(security::make_credentials());
  std::promise<void> ended;
  authenticator->identify(nullptr, {LoginMethod::password, "ann", "x"}, {}, [&](const Result<PrincipalId>&) {
    authenticator.reset();
    ended.set_value();
  });
  ended.get_future().get();
  CHECK(authenticator == nullptr);
}
