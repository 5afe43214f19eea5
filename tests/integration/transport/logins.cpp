// Authentication: which clients are accepted, and as which user, for each transport and kind of credential.

#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/certificates.hpp"

namespace peerq::test {
namespace {

/// A node served on every transport. Its user ann may create the queue `hers`.
struct Door {
  explicit Door(bool insecure = false) : server(start(insecure)) {
    REQUIRE(opened.node.add_user("ann", {.password = "right", .keys = {hers}}));
    REQUIRE(opened.node.grant("ann", "hers", Right::manage));
  }

  Server start(bool insecure) const {
    const CertificateFiles own = authority.issue("server");
    const TlsOptions tls{own.certificate, own.key, authority.file()};
    auto ways = all_transports({.tls = tls});
    ways.push_back(inside);
    const std::string socket = "shm://" + opened.directory.inside("socket");
    return Server::start(opened.node, {"inproc://here", socket, "tcp://127.0.0.1:0", "tls://localhost:0"},
                         {.insecure = insecure, .transports = ways})
        .value();
  }

  /// The identity of a client that connects this way, or why it is rejected.
  std::string met(const std::string& way, const Credentials& credentials,
                  const std::string& certificate_of = "") const {
    ClientOptions options{.credentials = credentials, .tls = {.authority_file = authority.file()}};
    if (!certificate_of.empty()) {
      const auto files = authority.issue(certificate_of, {.common_name = certificate_of, .other_names = ""});
      options.tls = {files.certificate, files.key, authority.file()};
    }
    if (way == "inproc") options.transports = {inside};
    for (const std::string& address : server.addresses()) {
      if (!address.starts_with(way)) continue;
      auto client = Client::connect({address}, options);
      if (!client) return std::string(name_of(client.error().code));
      if (client->create_queue("anything")) return "owner";
      return client->create_queue("hers") ? "ann" : "nobody";
    }
    return "no such way";
  }

  OpenedNode opened;
  Authority authority{opened.directory.path(), "authority"};
  std::string key_file = opened.directory.inside("key");
  std::string other_key_file = opened.directory.inside("other");
  std::string hers = create_login_key(key_file).value();
  std::string others = create_login_key(other_key_file).value();
  std::shared_ptr<port::Transport> inside = make_inproc_transport();
  Server server;
};

}  // namespace

TEST_CASE("logins: each transport and credential yields the expected principal or error") {
  const Door door;
  const Credentials nothing;
  const Credentials password{.user = "ann", .password = "right"};
  const Credentials careless{.user = "ann", .password = "right", .insecure = true};
  const Credentials wrong{.user = "ann", .password = "wrong"};
  const Credentials unknown_user{.user = "bob", .password = "right"};
  const Credentials key{.user = "ann", .key_file = door.key_file};
  const Credentials other_key{.user = "ann", .key_file = door.other_key_file};
  struct Row {
    const char* way;
    const Credentials& shown;
    const char* result;
  };
  const std::vector<Row> table{
      {"inproc", nothing, "owner"},
      {"inproc", password, "ann"},
      {"inproc", wrong, "auth_failed"},
      {"shm", nothing, "owner"},
      {"shm", password, "ann"},
      {"shm", wrong, "auth_failed"},
      {"shm", key, "ann"},
      {"tcp", nothing, "auth_required"},
      {"tcp", password, "config_insecure"},
      {"tcp", careless, "config_insecure"},
      {"tcp", key, "ann"},
      {"tcp", other_key, "auth_failed"},
      {"tls", nothing, "auth_required"},
      {"tls", password, "ann"},
      {"tls", wrong, "auth_failed"},
      {"tls", unknown_user, "auth_failed"},
      {"tls", key, "ann"},
      {"tls", other_key, "auth_failed"},
  };
  for (const Row& row : table) {
    CAPTURE(row.way, row.shown.user, row.shown.password, row.shown.key_file);
    CHECK(door.met(row.way, row.shown) == row.result);
  }
  CHECK(door.met("tls", nothing, "ann") == "ann");
  CHECK(door.met("tls", nothing, "bob") == "auth_failed");
  CHECK(door.met("tls", key, "bob") == "ann");
}

TEST_CASE("logins: an insecure server takes who shows nothing for the owner, and a password on any way") {
  const Door door(true);
  CHECK(door.met("tcp", {.user = "ann", .password = "right"}) == "config_insecure");
  CHECK(door.met("tcp", {.user = "ann", .password = "right", .insecure = true}) == "ann");
  CHECK(door.met("tcp", {.user = "ann", .password = "wrong", .insecure = true}) == "auth_failed");
  CHECK(door.met("tcp", {}) == "owner");
  CHECK(door.met("tls", {}) == "owner");
}

TEST_CASE("logins: a server on plain tcp:// for other machines takes a key and nothing else") {
  const Door door;
  const std::vector<std::string> everywhere{"tcp://0.0.0.0:0"};
  CHECK(Server::start(door.opened.node, everywhere).error() == errc::config_insecure);
  const Server server = Server::start(door.opened.node, everywhere, {.plain_tcp = true}).value();
  const std::string address = "tcp://127.0.0.1" + server.addresses().at(0).substr(13);
  CHECK(Client::connect({address}, {.credentials = {.user = "ann", .key_file = door.key_file}}));
  const Credentials careless{.user = "ann", .password = "right", .insecure = true};
  CHECK(Client::connect({address}, {.credentials = careless}).error() == errc::config_insecure);
  CHECK(Client::connect({address}).error() == errc::auth_required);
}

TEST_CASE("logins: a user who takes another one's attempt id does not get his messages (S21, S59)") {
  Door door;
  REQUIRE(door.opened.node.add_user("bob", {.password = "right"}));
  const Queue jobs = door.opened.create("jobs");
  for (const char* user : {"ann", "bob"}) REQUIRE(door.opened.node.grant(user, "jobs", Right::receive));
  for (const char* body : {"first", "second"}) REQUIRE(jobs.send(body));
  const std::string socket = "shm://" + door.opened.directory.inside("socket");
  const auto receive_as = [&](const char* user) {
    auto client = Client::connect({socket}, {.credentials = {.user = user, .password = "right"}}).value();
    const std::string id(limits::attempt_id_size_max, 'w');
    return std::string(client.open_queue("jobs").value().receive({.attempt_id = id}).value().at(0).body());
  };
  CHECK(receive_as("ann") == "first");
  CHECK(receive_as("bob") == "second");
  CHECK(receive_as("ann") == "first");
}

TEST_CASE("logins: a user without a proof is a mistake, not the owner") {
  const Door door;
  for (const char* way : {"inproc", "shm", "tcp", "tls"})
    CHECK(door.met(way, {.user = "ann"}) == "invalid_argument");
}

TEST_CASE("logins: a process of another system user comes in over shm:// when both sides allow it") {
  constexpr uid_t nobody = 65'534;
  const uid_t own = ::geteuid();
  const TemporaryDirectory directory;
  const std::string address = "shm://" + directory.inside("socket");
  REQUIRE(::chmod(directory.path().c_str(), 0755) == 0);
  int ready[2];
  REQUIRE(::pipe(ready) == 0);
  const pid_t child = ::fork();  // before there are threads
  if (child == 0) {
    char byte = 0;
    if (::read(ready[0], &byte, 1) != 1) ::_exit(2);
    // Only the superuser can act as another user; otherwise nothing needs to be allowed.
    if (own == 0 && (::setgid(nobody) != 0 || ::setuid(nobody) != 0)) ::_exit(3);
    ClientOptions options{.credentials = {.user = "ann", .password = "right"}};
    if (own == 0 && Client::connect({address}, options).error() != errc::peer_rejected) ::_exit(4);
    options.shm.allowed_uids = {own};
    ::_exit(Client::connect({address}, options) ? 0 : 5);
  }
  {
    Node node = Node::open({.data_dir = directory.inside("data")}).value();
    REQUIRE(node.add_user("ann", {.password = "right"}));
    const Server server = Server::start(node, {address}, {.shm = {.allowed_uids = {nobody}}}).value();
    REQUIRE(::write(ready[1], "x", 1) == 1);
    int status = 0;
    REQUIRE(::waitpid(child, &status, 0) == child);
    CHECK(WIFEXITED(status));
    CHECK(WEXITSTATUS(status) == 0);
  }
  ::close(ready[0]);
  ::close(ready[1]);
}

}  // namespace peerq::test
