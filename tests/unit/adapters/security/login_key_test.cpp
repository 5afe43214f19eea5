// Files of keys: made for their owner alone, and refused when others could use them.
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "adapters/security/login_key.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;

namespace {

unsigned mode_of(const std::string& path) {
  struct stat facts{};
  REQUIRE(stat(path.c_str(), &facts) == 0);
  return facts.st_mode & 07777;
}

}  // namespace

TEST_CASE("a key file is its owner's alone, and gives the pair back") {
  const test::TemporaryDirectory scratch;
  const std::string path = scratch.inside("key");
  const mode_t before = umask(0);
  const PublicKey made = security::create_key_file(path).value();
  umask(before);
  CHECK(mode_of(path) == 0600);
  const auto key = security::read_key_file(path).value();
  CHECK(key->public_key() == made);
  CHECK(security::parse_public_key(security::to_string(made)).value() == made);
  CHECK(security::create_key_file(path).error() == errc::invalid_argument);
  CHECK(security::read_key_file(path).value()->public_key() == made);
}

TEST_CASE("a key file that others can use is config_insecure and says what to do") {
  const test::TemporaryDirectory scratch;
  const std::string path = scratch.inside("key");
  REQUIRE(security::create_key_file(path).has_value());
  for (const mode_t mode : {0640, 0644, 0446, 0460, 0620, 0604, 0602, 0610, 0601}) {
    REQUIRE(chmod(path.c_str(), mode) == 0);
    const Error error = security::read_key_file(path).error();
    CHECK(error == errc::config_insecure);
    CHECK(error.detail.contains("chmod 600"));
  }
  for (const mode_t mode : {0400, 0440, 0444}) {
    REQUIRE(chmod(path.c_str(), mode) == 0);
    CHECK(security::read_key_file(path).has_value());
  }
  if (geteuid() != 0) return;  // only root gives files away
  REQUIRE(chown(path.c_str(), 12'345, 0) == 0);
  CHECK(security::read_key_file(path).error() == errc::config_insecure);
}

TEST_CASE("an invalid key file is rejected with an error that names it") {
  const test::TemporaryDirectory scratch;
  const std::string path = scratch.inside("key");
  CHECK(security::read_key_file(path).error() == errc::invalid_argument);
  CHECK(security::read_key_file(scratch.path()).error() == errc::invalid_argument);
  CHECK(security::create_key_file(scratch.inside("none/key")).error() == errc::invalid_argument);
  REQUIRE(security::create_key_file(path).has_value());
  std::ifstream in(path);
  const std::string good{std::istreambuf_iterator<char>(in), {}};
  for (const std::string& bad :
       {std::string(), good.substr(1), good + "x", "peerq key 2" + good.substr(11),
        good.substr(0, 20) + "*" + good.substr(21), good.substr(0, good.size() - 1) + "x"}) {
    std::ofstream(path, std::ios::trunc) << bad;
    const Error error = security::read_key_file(path).error();
    CHECK(error == errc::invalid_argument);
    CHECK(error.detail.find(path) == 0);
  }
}

TEST_CASE("a key file gives the same key however an editor saved it") {
  const test::TemporaryDirectory scratch;
  const std::string path = scratch.inside("key");
  const PublicKey made = security::create_key_file(path).value();
  std::string seed;
  std::ifstream(path).ignore(12) >> seed;
  for (const std::string& text : {"peerq key 1\r\n" + seed + "\r\n", "peerq key 1\n" + seed,
                                  "\xEF\xBB\xBF\npeerq key 1 \n\n  " + seed + "\t\n\n"}) {
    std::ofstream(path, std::ios::trunc) << text;
    CHECK(security::read_key_file(path).value()->public_key() == made);
  }
  CHECK(security::parse_public_key(security::to_string(made) + "\r\n").value() == made);
  // A dash of Windows-1252 in place of a hyphen must not give another key.
  std::ofstream(path, std::ios::trunc) << "peerq key 1\n\x96" << seed.substr(1) << "\n";
  CHECK(security::read_key_file(path).error().detail.contains("line 2 is not UTF-8"));
}

TEST_CASE("a full disk leaves no half of a key file") {
  const test::TemporaryDirectory scratch;
  rlimit before{};
  REQUIRE(getrlimit(RLIMIT_FSIZE, &before) == 0);
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  const rlimit tiny{10, before.rlim_max};
  REQUIRE(setrlimit(RLIMIT_FSIZE, &tiny) == 0);
  const auto made = security::create_key_file(scratch.inside("key"));
  REQUIRE(setrlimit(RLIMIT_FSIZE, &before) == 0);
  std::signal(SIGXFSZ, handler);
  CHECK(made.error() == errc::invalid_argument);
  CHECK_FALSE(std::filesystem::exists(scratch.inside("key")));
}

TEST_CASE("a public key is 43 characters, and nothing else is one") {
  const std::string text = security::to_string(security::generate_login_key()->public_key());
  CHECK(text.size() == 43);
  for (const std::string& bad :
       {std::string(), text.substr(1), text + "A", text + "=", "*" + text.substr(1)}) {
    CHECK(security::parse_public_key(bad).error() == errc::invalid_argument);
  }
}
