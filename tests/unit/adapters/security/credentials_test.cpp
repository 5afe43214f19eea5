// Passwords and signatures: the right ones open, and nothing about the others can be learnt.
#include <sodium.h>
#include <time.h>

#include <algorithm>
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <concepts>
#include <sstream>
#include <string>

#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "peerq/engine/commands/validate_users.hpp"

using namespace peerq;
using port::Secret;

namespace {

const port::Credentials& credentials() {
  static const auto instance = security::make_credentials();
  return *instance;
}

/// Of this thread.
template <class Work>
std::int64_t processor_time(const Work& work) {
  const auto now = [] {
    timespec at{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &at);
    return at.tv_sec * 1'000'000'000 + at.tv_nsec;
  };
  const std::int64_t begin = now();
  work();
  return now() - begin;
}

/// Whether neither takes more than twice as long as the other, by the least of some tries in turn: others may
/// be at work, too.
template <class One, class Other>
bool cost_the_same(const One& one, const Other& other) {
  std::int64_t least_one = INT64_MAX;
  std::int64_t least_other = INT64_MAX;
  for (int i = 0; i < 40; ++i) {
    least_one = std::min(least_one, processor_time(one));
    least_other = std::min(least_other, processor_time(other));
    if (i >= 2 && least_one < 2 * least_other && least_other < 2 * least_one) return true;
  }
  return false;
}

template <class T>
concept Printable = requires(std::ostream& out, const T& value) { out << value; };

port::LoginContext facts_for(std::string_view user, Bytes channel = {}) {
  port::LoginContext facts;
  facts.cluster.bytes.fill(std::byte{1});
  facts.client_nonce.fill(std::byte{2});
  facts.server_nonce.fill(std::byte{3});
  facts.user = user;
  facts.channel = channel;
  return facts;
}

std::string_view text_of_signature(const port::Signature& signature) { return as_text(signature); }

}  // namespace

TEST_CASE("a password opens what was made of it, and no other does") {
  const std::string hash = credentials().hash(Secret("correct horse")).value();
  CHECK(engine::validate_password_hash(hash) == errc::ok);
  CHECK(hash.find("$argon2id$v=19$m=32768,t=3,p=1$") == 0);
  CHECK(credentials().is_password(Secret("correct horse"), hash));
  CHECK_FALSE(credentials().is_password(Secret("correct horsf"), hash));
  CHECK_FALSE(credentials().is_password(Secret("correct horse "), hash));
  CHECK_FALSE(credentials().is_password(Secret(""), hash));
  CHECK(credentials().hash(Secret("correct horse")).value() != hash);
}

TEST_CASE("a password has 1 to 1,024 bytes, also when it is compared") {
  CHECK(credentials().hash(Secret("")).error() == errc::invalid_argument);
  CHECK(credentials().hash(Secret(std::string(1'025, 'a'))).error() == errc::invalid_argument);
  const std::string hash = credentials().hash(Secret(std::string(1'024, 'a'))).value();
  CHECK(credentials().is_password(Secret(std::string(1'024, 'a')), hash));
  // What is beyond the limit is not simply cut off.
  CHECK_FALSE(credentials().is_password(Secret(std::string(1'025, 'a')), hash));
}

TEST_CASE("a hash that was made with other parameters is compared by those") {
  std::array<char, crypto_pwhash_STRBYTES> older{};
  REQUIRE(crypto_pwhash_str(older.data(), "old", 3, 2, 8192 * 1024) == 0);
  CHECK(std::string_view(older.data()).starts_with("$argon2id$v=19$m=8192,t=2,p=1$"));
  CHECK(credentials().is_password(Secret("old"), older.data()));
  CHECK_FALSE(credentials().is_password(Secret("new"), older.data()));
}

TEST_CASE("an unknown user and a wrong, empty or huge password cost the same as the right password") {
  const std::string hash = credentials().hash(Secret("right")).value();
  const auto checks = [](const char* password, const std::string& compared) {
    return [password = std::string(password), compared] {
      (void)credentials().is_password(Secret(password), compared);
    };
  };
  const auto right = checks("right", hash);
  CHECK(cost_the_same(right, checks("wrong", hash)));
  CHECK(cost_the_same(right, checks("", hash)));
  CHECK(cost_the_same(right, checks(std::string(1 << 20, 'a').c_str(), hash)));
  CHECK(cost_the_same(right, checks("right", "")));
  CHECK(cost_the_same(right, checks("", "")));
}

TEST_CASE("a signature opens for the key that made it, and for this text alone") {
  const auto key = security::generate_login_key();
  const auto other = security::generate_login_key();
  const std::string text = port::login_text(facts_for("ann"));
  const port::Signature made = key->sign(text);
  const std::string signature(text_of_signature(made));
  const std::vector<PublicKey> both{other->public_key(), key->public_key()};
  CHECK(credentials().is_signed(text, signature, both));
  CHECK_FALSE(credentials().is_signed(text, signature, std::span(both).first(1)));
  CHECK_FALSE(credentials().is_signed(text, signature, {}));
  CHECK_FALSE(credentials().is_signed(text + "x", signature, both));
  CHECK_FALSE(credentials().is_signed(text, signature.substr(1), both));
  CHECK_FALSE(credentials().is_signed(text, signature + "x", both));
  CHECK_FALSE(credentials().is_signed(text, "", both));
  for (std::size_t i = 0; i < signature.size(); ++i) {
    std::string changed = signature;
    changed[i] = static_cast<char>(changed[i] ^ 1);
    REQUIRE_FALSE(credentials().is_signed(text, changed, both));
  }
}

TEST_CASE("a signature is checked as long for no key as for four") {
  const auto key = security::generate_login_key();
  const std::string text = port::login_text(facts_for("ann"));
  const std::string signature(text_of_signature(key->sign(text)));
  const std::vector<PublicKey> keys(limits::user_keys_max, key->public_key());
  const auto checks = [&](std::size_t count) {
    return [&, count] { (void)credentials().is_signed(text, signature, std::span(keys).first(count)); };
  };
  CHECK(cost_the_same(checks(keys.size()), checks(0)));
  CHECK(cost_the_same(checks(keys.size()), checks(1)));
}

TEST_CASE("the signed login text includes every field that the login is bound to") {
  using namespace std::string_view_literals;
  const std::array<std::byte, 2> channel{std::byte{4}, std::byte{5}};
  const std::string expected = std::string("\x0d\0\0\0peerq login 1"sv) + std::string("\x10\0\0\0"sv) +
                               std::string(16, '\1') + std::string("\x20\0\0\0"sv) + std::string(32, '\2') +
                               std::string("\x20\0\0\0"sv) + std::string(32, '\3') +
                               std::string("\x03\0\0\0ann\x02\0\0\0\4\5"sv);
  CHECK(port::login_text(facts_for("ann", channel)) == expected);
  // Sizes keep the parts apart.
  const std::array<std::byte, 1> n{std::byte{'n'}};
  CHECK(port::login_text(facts_for("ann")) != port::login_text(facts_for("an", n)));
}

TEST_CASE("secrets cannot be printed or copied, and leave nothing behind") {
  static_assert(!Printable<Secret> && Printable<std::string>);
  static_assert(!std::copyable<Secret> && std::movable<Secret>);
  static_assert(!std::convertible_to<Secret, std::string_view>);
  Secret secret("hush");
  const char* const place = secret.reveal().data();
  Secret moved = std::move(secret);
  CHECK(moved.reveal() == "hush");
  CHECK(moved.reveal().data() == place);
  CHECK(secret.reveal().empty());  // NOLINT(bugprone-use-after-move): that is the point
  moved = Secret("other");
  CHECK(moved.reveal() == "other");
  std::string buffer = "hush";
  port::wipe(buffer);
  CHECK(buffer == std::string(4, '\0'));
}
