// What a directory says of whose it is, when a peer is opened.
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <utility>

#include "adapters/replication/configuration.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/open_store.hpp"
#include "api/open/bootstrap.hpp"
#include "api/open/node_dependencies.hpp"
#include "api/open/peer.hpp"
#include "peerq/port/observer.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

struct PeerDirectory {
  std::unique_ptr<port::Store> open(const char* address, port::ServerRole role) {
    auto store = storage::open_store(
        {.directory = scratch.inside("data"),
         .initial_configuration = replication::encode_configuration({{PeerId(7), address, role}})},
        file_system, *entropy, observer);
    REQUIRE(store);
    return std::move(*store);
  }

  TemporaryDirectory scratch;
  storage::SystemFileSystem file_system;
  std::shared_ptr<port::Entropy> entropy = security::make_system_entropy();
  Observer observer;
};

}  // namespace

TEST_CASE("a new peer's log is empty, and stays so when it is opened before it has heard anything") {
  PeerDirectory directory;
  const auto open = [&] { return directory.open(detail::joining_address.data(), port::ServerRole::standby); };
  CHECK(detail::members_of(open()->log()).value().is_joining());  // a crash right behind its making
  {
    const auto store = open();
    REQUIRE(detail::clear_initial_log(store->log()));
  }
  const auto store = open();
  const auto members = detail::members_of(store->log()).value();
  CHECK(members.is_empty);
  CHECK(members.peers.empty());
  CHECK_FALSE(members.is_joining());
  CHECK(store->log().state(data_shard).value().hard.term == Term(0));
}

TEST_CASE("a node that was alone becomes a cluster's first peer by one entry more") {
  PeerDirectory directory;
  const auto open = [&] {
    return directory.open(detail::standalone_address.data(), port::ServerRole::voter);
  };
  {
    const auto store = open();
    CHECK(detail::members_of(store->log()).value().is_standalone());
    REQUIRE(detail::bootstrap_cluster(*store, "tls://one.test:7400"));
  }
  const auto members = detail::members_of(open()->log()).value();
  CHECK_FALSE(members.is_standalone());
  REQUIRE(members.peers.size() == 1);
  CHECK(members.peers.front().address == "tls://one.test:7400");
}

}  // namespace peerq::test
