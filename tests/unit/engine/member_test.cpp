// The desired cluster membership in the catalog.

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <string>

#include "engine_fixture.hpp"
#include "peerq/engine/catalog/catalog_engine.hpp"

namespace peerq::test {
namespace {

struct MemberCatalog {
  errc change(const ChangeMembers& change) {
    Command command;
    command.body = change;
    EntryView entry;
    entry.commands = {&command, 1};
    engine.apply(index = next(index), entry, effects);
    REQUIRE(effects.replies.size() == 1);
    CHECK(effects.members == (effects.replies.front().code == errc::ok));
    return effects.replies.front().code;
  }
  errc by_address(MemberVerb verb, std::string_view address, std::uint64_t peer = 0) {
    return change({.verb = verb, .peer = PeerId(peer), .address = address, .present = present});
  }
  errc by_id(MemberVerb verb, std::uint64_t peer) {
    return change({.verb = verb, .peer = PeerId(peer), .present = present});
  }
  std::map<std::string, MemberRow> rows() const {
    std::map<std::string, MemberRow> out;
    for (const auto& member : engine.members()) out[member.address] = member.row;
    return out;
  }

  std::array<PresentMember, 2> present{PresentMember{PeerId(1), "tls://a:1", true},
                                       PresentMember{PeerId(2), "tls://b:1", true}};
  NaiveTables tables;
  CatalogEngine<NaiveTables> engine{tables, QueueId{1'000}};
  LogIndex index;
  Effects effects;
};

TEST_CASE("members: a catalog that was never told begins with those who are there") {
  MemberCatalog catalog;
  CHECK(catalog.rows().empty());
  CHECK(catalog.by_address(MemberVerb::add, "tls://c:1") == errc::ok);
  const auto rows = catalog.rows();
  REQUIRE(rows.size() == 3);
  CHECK(rows.at("tls://a:1").peer == PeerId(1));
  CHECK(rows.at("tls://c:1").peer == PeerId(0));
  CHECK(catalog.by_address(MemberVerb::add, "tls://c:1") == errc::ok);
  CHECK(catalog.by_address(MemberVerb::add, "tls://a:1") == errc::ok);
  CHECK(catalog.by_address(MemberVerb::add, "nowhere") == errc::invalid_argument);
  CHECK(catalog.rows() == rows);
}

TEST_CASE("members: an added address is claimed by one peer, under a unique id (S51)") {
  MemberCatalog catalog;
  CHECK(catalog.by_address(MemberVerb::add, "tls://c:1") == errc::ok);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://d:1", 7) == errc::peer_rejected);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://c:1", 2) == errc::peer_rejected);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://c:1", 7) == errc::ok);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://c:1", 7) == errc::ok);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://c:1", 8) == errc::peer_rejected);
  CHECK(catalog.rows().at("tls://c:1").peer == PeerId(7));
}

TEST_CASE("members: a replaced member stays until its replacement has joined") {
  MemberCatalog catalog;
  CHECK(catalog.by_address(MemberVerb::replace, "tls://c:1", 2) == errc::ok);
  CHECK(catalog.rows().size() == 3);
  CHECK(catalog.by_address(MemberVerb::replace, "tls://c:1", 2) == errc::ok);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://c:1", 7) == errc::ok);
  CHECK(catalog.rows().size() == 2);
  CHECK_FALSE(catalog.rows().contains("tls://b:1"));
  CHECK(catalog.by_address(MemberVerb::replace, "tls://c:1", 2) == errc::ok);  // already done
  // At its own address.
  CHECK(catalog.by_address(MemberVerb::replace, "tls://a:1", 1) == errc::ok);
  CHECK(catalog.rows().at("tls://a:1") == MemberRow{.peer = {}, .replaces = PeerId(1)});
  CHECK(catalog.by_address(MemberVerb::claim, "tls://a:1", 1) == errc::peer_rejected);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://a:1", 9) == errc::ok);
}

TEST_CASE("members: changes by id apply only to existing members") {
  MemberCatalog catalog;
  CHECK(catalog.by_id(MemberVerb::drain, 1) == errc::ok);
  CHECK(catalog.rows().at("tls://a:1").drained);
  CHECK(catalog.by_id(MemberVerb::resume, 1) == errc::ok);
  CHECK_FALSE(catalog.rows().at("tls://a:1").drained);
  CHECK(catalog.by_id(MemberVerb::remove, 3) == errc::invalid_argument);
  CHECK(catalog.by_id(MemberVerb::remove, 2) == errc::ok);
  CHECK(catalog.rows().size() == 1);
  CHECK(catalog.by_address(MemberVerb::begin, "") == errc::ok);
  CHECK(catalog.rows().size() == 2);
}

TEST_CASE("members: a zone has up to 63 printable characters, and can be taken away") {
  MemberCatalog catalog;
  const auto set = [&](std::string_view zone) {
    return catalog.change(
        {.verb = MemberVerb::set_zone, .peer = PeerId(1), .present = catalog.present, .zone = zone});
  };
  const std::string longest(limits::peer_zone_size_max, 'z');
  CHECK(set(longest) == errc::ok);
  CHECK(set(longest + 'z') == errc::invalid_argument);
  CHECK(set("rack 1") == errc::invalid_argument);
  CHECK(catalog.rows().at("tls://a:1").zone == longest);
  CHECK(set("") == errc::ok);
  CHECK(catalog.rows().at("tls://a:1") == MemberRow{.peer = PeerId(1), .replaces = {}});
}

TEST_CASE("members: a vote passes once, to a learner that has joined, and the voter becomes the reserve") {
  MemberCatalog catalog;
  const ChangeMembers add{.address = "tls://c:1",
                          .votes = false,
                          .present = catalog.present,
                          .holds_shards = true,
                          .is_reserve = true};
  CHECK(catalog.change(add) == errc::ok);
  CHECK(catalog.by_address(MemberVerb::pass_vote, "tls://c:1", 1) == errc::invalid_argument);
  CHECK(catalog.by_address(MemberVerb::claim, "tls://c:1", 7) == errc::ok);
  CHECK(catalog.by_address(MemberVerb::pass_vote, "tls://c:1", 1) == errc::ok);
  CHECK(catalog.by_address(MemberVerb::pass_vote, "tls://c:1", 2) == errc::invalid_argument);
  CHECK(catalog.change(add) == errc::ok);
  CHECK(catalog.rows().at("tls://c:1").votes);
  CHECK(
      catalog.rows().at("tls://a:1") ==
      MemberRow{.peer = PeerId(1), .votes = false, .replaces = {}, .holds_shards = true, .is_reserve = true});
  CHECK(catalog.by_address(MemberVerb::replace, "tls://a:1", 1) == errc::ok);
  CHECK(catalog.rows().at("tls://a:1").is_reserve);
}

TEST_CASE("members: there are 64 at most, those on their way too, with addresses of up to 255 bytes") {
  MemberCatalog catalog;
  std::string address = "tls://";
  address.resize(limits::peer_address_size_max, 'c');
  CHECK(catalog.by_address(MemberVerb::add, address + 'c') == errc::invalid_argument);
  CHECK(catalog.by_address(MemberVerb::add, address) == errc::ok);
  for (std::size_t there = 3; there < limits::peers_max; ++there) {
    address.pop_back();
    REQUIRE(catalog.by_address(MemberVerb::add, address) == errc::ok);
  }
  CHECK(catalog.by_address(MemberVerb::add, "tls://d:1") == errc::limit_exceeded);
  CHECK(catalog.rows().size() == limits::peers_max);
}

}  // namespace
}  // namespace peerq::test
