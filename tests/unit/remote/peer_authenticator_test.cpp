// Peer authentication: each transport with each credential that the remote side can present.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <utility>

#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "remote/peer/peer_authenticator.hpp"
#include "remote/server/server_context.hpp"

namespace peerq::remote {
namespace {

const ClusterId cluster{{std::byte{7}}};
constexpr std::uint32_t uid = 1'000;

std::shared_ptr<PeerAuthenticator> peer(std::uint64_t id, std::shared_ptr<const port::LoginKey> key = nullptr,
                                        bool insecure = false) {
  auto known = std::make_shared<KnownPeers>();
  known->set_committed({{PeerId(1), "tls://one.test:7401", port::ServerRole::voter},
                        {PeerId(2), "tls://Two.test:7401", port::ServerRole::voter},
                        {PeerId(3), "tls://[::1]:7401", port::ServerRole::voter}});
  return std::make_shared<PeerAuthenticator>(PeerRules{.cluster = cluster,
                                                       .self = PeerId(id),
                                                       .uid = uid,
                                                       .key = std::move(key),
                                                       .credentials = security::make_credentials(),
                                                       .insecure = insecure},
                                             std::move(known));
}

port::PeerIdentity near(bool same_process, std::uint32_t user) {
  port::PeerIdentity out;
  out.same_process = same_process;
  out.uid = user;
  out.is_private = true;
  return out;
}

const port::PeerIdentity here = near(true, uid + 1);
const port::PeerIdentity this_machine = near(false, uid);
const port::PeerIdentity other_user = near(false, uid + 1);
const port::PeerIdentity network{};

port::PeerIdentity certified(const std::string& name, std::vector<std::string> hosts = {},
                             std::vector<std::string> uris = {"urn:peerq:peer:2"}) {
  port::PeerIdentity out;
  out.is_private = true;
  out.certificate_name = name;
  out.certificate_hosts = std::move(hosts);
  out.certificate_uris = std::move(uris);
  out.channel_binding.emplace().fill(std::byte{9});
  return out;
}

port::Login login_of(std::uint64_t id, const std::string& proof = "") {
  return {port::LoginMethod::peer, "", proof, PeerId(id)};
}

/// Both hellos of a connection to peer 1.
Handshake handshake(std::uint8_t connection = 1) {
  Handshake out;
  out.hello.nonce.fill(std::byte{connection});
  out.greeting = {.cluster = cluster, .peer = PeerId(1)};
  out.greeting.nonce.fill(static_cast<std::byte>(connection + 100));
  return out;
}

/// How peer 1 and who calls it come out of a login.
struct Met {
  Met(const PeerAuthenticator& caller, const PeerAuthenticator& one, const port::PeerIdentity& way) {
    port::PeerIdentity back = way;
    back.certificate_uris = {"urn:peerq:peer:1"};
    const auto login = caller.login(handshake(), back, PeerId(1));
    if (!login) {
      dialling = login.error();
      return;
    }
    const auto who = one.identify(handshake(), way, *login);
    if (!who) {
      dialled = who.error();
      return;
    }
    dialling = caller.check(handshake(), back, one.welcome(handshake(), way, *who));
  }
  bool are_peers() const { return dialling.code == errc::ok && dialled.code == errc::ok; }

  Error dialling;
  Error dialled;
};

}  // namespace

TEST_CASE("peers: each transport requires its own proof of identity before any message") {
  const std::shared_ptr<const port::LoginKey> key = security::generate_login_key();
  const std::shared_ptr<const port::LoginKey> other_key = security::generate_login_key();
  const auto one = peer(1);
  const auto two = peer(2);
  SECTION("in this process the claim is enough") { CHECK(Met(*two, *one, here).are_peers()); }
  SECTION("on this machine it is the user") {
    CHECK(Met(*two, *one, this_machine).are_peers());
    CHECK(Met(*two, *one, other_user).dialling == errc::peer_rejected);
    CHECK(one->identify(handshake(), other_user, login_of(2)).error() == errc::peer_rejected);
  }
  SECTION("over tls it is the certificate for the host where the list says that the peer is") {
    CHECK(Met(*two, *one, certified("two.test")).are_peers());
    CHECK(Met(*two, *one, certified("other", {"10.0.0.1", "two.TEST"})).are_peers());
    CHECK(Met(*peer(3), *one, certified("", {"::1"}, {"urn:peerq:peer:3"})).are_peers());
    for (const char* name : {"ann", "one.test", "*.test", "two.test.evil", "two", ""}) {
      CAPTURE(name);
      CHECK(Met(*two, *one, certified(name)).dialled == errc::peer_rejected);
    }
    CHECK(Met(*peer(3), *one, certified("two.test")).dialled == errc::peer_rejected);
  }
  SECTION("over tls the certificate names the id of who dials, and no other") {
    const auto showing = [&](std::vector<std::string> uris) {
      return Met(*two, *one, certified("two.test", {}, std::move(uris)));
    };
    CHECK(showing({"spiffe://test/orders", "urn:peerq:peer:2"}).are_peers());
    CHECK(showing({}).dialled == errc::peer_rejected);
    CHECK(showing({"urn:peerq:peer:2", "urn:peerq:peer:3"}).dialled == errc::peer_rejected);
    for (const char* uri : {"urn:peerq:peer:3", "urn:peerq:peer:22", "urn:peerq:peer:", "urn:other:peer:2"}) {
      CAPTURE(uri);
      CHECK(showing({uri}).dialled == errc::peer_rejected);
    }
  }
  SECTION("over tls it names the id of who answers, also when any peer would do") {
    for (const PeerId wanted : {PeerId(1), PeerId()}) {
      CHECK(two->login(handshake(), certified("one.test", {}, {"urn:peerq:peer:1"}), wanted));
      CHECK_FALSE(two->login(handshake(), certified("one.test", {}, {"urn:peerq:peer:3"}), wanted));
      CHECK_FALSE(two->login(handshake(), certified("one.test", {}, {}), wanted));
    }
  }
  SECTION("over a network that others can read it is the cluster's key, or an insecure word") {
    CHECK(Met(*two, *one, network).dialling == errc::peer_rejected);
    CHECK(Met(*peer(2, nullptr, true), *one, network).dialled == errc::peer_rejected);
    CHECK(Met(*peer(2, nullptr, true), *peer(1, nullptr, true), network).are_peers());
    CHECK(Met(*peer(2, key), *peer(1, key), network).are_peers());
  }
  SECTION("with a key it is asked for everywhere but here, by both sides") {
    CHECK(Met(*peer(2, key), *peer(1, key), here).are_peers());
    CHECK(Met(*two, *peer(1, key), here).are_peers());
    for (const auto& way : {this_machine, certified("two.test"), network}) {
      CHECK(Met(*peer(2, key), *peer(1, key), way).are_peers());
      CHECK(Met(*peer(2, other_key), *peer(1, key), way).dialled == errc::peer_rejected);
      CHECK(Met(*peer(2, nullptr, true), *peer(1, key, true), way).dialled == errc::peer_rejected);
      CHECK(Met(*peer(2, key, true), *peer(1, nullptr, true), way).dialling == errc::peer_rejected);
    }
    CHECK(Met(*peer(2, key), *peer(1, key), certified("ann")).dialled == errc::peer_rejected);
  }
}

TEST_CASE("peers: a proof is of no use for another connection, peer or side") {
  const std::shared_ptr<const port::LoginKey> key = security::generate_login_key();
  const auto one = peer(1, key);
  const auto two = peer(2, key);
  const port::Login login = two->login(handshake(), network, PeerId(1)).value();
  REQUIRE(one->identify(handshake(), network, login).value() == PeerId(2));
  CHECK(one->identify(handshake(2), network, login).error() == errc::peer_rejected);
  CHECK(one->identify(handshake(), certified("two.test"), login).error() == errc::peer_rejected);
  port::Login as_three = login;
  as_three.peer = PeerId(3);
  CHECK(one->identify(handshake(), network, as_three).error() == errc::peer_rejected);
  // What was shown is shown back.
  CHECK(two->check(handshake(), network, {{}, {}, login.proof}) == errc::peer_rejected);
  const port::Welcome welcome = one->welcome(handshake(), network, PeerId(2));
  CHECK(two->check(handshake(), network, welcome).code == errc::ok);
  CHECK(one->identify(handshake(), network, login_of(2, welcome.proof)).error() == errc::peer_rejected);
}

TEST_CASE("peers: non-members, and peers other than the one dialled, are rejected") {
  const auto one = peer(1);
  CHECK(one->identify(handshake(), here, login_of(2)).value() == PeerId(2));
  for (const std::uint64_t id : {0, 1, 4})
    CHECK(one->identify(handshake(), here, login_of(id)).error() == errc::peer_rejected);

  const auto two = peer(2);
  CHECK(two->login(handshake(), here, PeerId(1)).has_value());
  CHECK(two->login(handshake(), here, PeerId()).has_value());
  CHECK(two->login(handshake(), here, PeerId(3)).error() == errc::peer_rejected);
  Handshake elsewhere = handshake();
  elsewhere.greeting.cluster = {};
  CHECK(two->login(elsewhere, here, PeerId(1)).error() == errc::peer_rejected);
  elsewhere = handshake();
  elsewhere.greeting.peer = PeerId(9);
  CHECK(two->login(elsewhere, here, PeerId()).error() == errc::peer_rejected);
}

TEST_CASE("peers: others are believed about who joined, the own log about who left") {
  const auto server = [](std::uint64_t id, const char* address = "inproc://x") {
    return port::Server{PeerId(id), address, port::ServerRole::voter};
  };
  KnownPeers known;
  known.set_committed({server(1), server(2, "inproc://two"), server(3)});
  known.set_reported(PeerId(2), {server(1), server(2, "inproc://old"), server(3), server(4)});
  CHECK(known.has(PeerId(4)));
  CHECK(known.find(PeerId(2))->address == "inproc://two");
  CHECK(known.all().size() == 4);
  CHECK(known.committed().servers.size() == 3);
  known.set_committed({server(1), server(2)});
  CHECK(known.has(PeerId(4)));
  CHECK_FALSE(known.has(PeerId(3)));
  known.set_committed({server(1)});
  CHECK_FALSE(known.has(PeerId(2)));
  CHECK_FALSE(known.has(PeerId(4)));
}

TEST_CASE("peers: a member list older than the local log's does not restore a removed peer (S51)") {
  const auto server = [](std::uint64_t id) {
    return port::Server{PeerId(id), "inproc://x", port::ServerRole::voter};
  };
  KnownPeers known;  // of a process that was started after peer 3 had left
  known.set_committed({server(1), server(2)}, LogIndex(50));
  known.set_reported(PeerId(2), {server(1), server(2), server(3)}, LogIndex(40));
  CHECK_FALSE(known.has(PeerId(3)));
  known.set_reported(PeerId(2), {server(1), server(2), server(4)}, LogIndex(60));
  CHECK(known.has(PeerId(4)));
  known.set_committed({server(1), server(2)}, LogIndex(70));
  CHECK_FALSE(known.has(PeerId(4)));
}

TEST_CASE("peers: a change of members that is taken back locks nobody out") {
  const auto server = [](std::uint64_t id) {
    return port::Server{PeerId(id), "inproc://x", port::ServerRole::voter};
  };
  constexpr PeerId self(1);
  KnownPeers known;
  known.set_committed({server(1), server(2)});
  known.set_reported(self, {server(1), server(2), server(3)});  // in the log, and not committed yet
  CHECK(known.has(PeerId(3)));
  known.set_reported(self, {server(1)});  // another leader's log took its place
  CHECK_FALSE(known.has(PeerId(3)));
  CHECK(known.has(PeerId(2)));
  known.set_committed({server(1), server(2), server(3)});
  CHECK(known.has(PeerId(3)));
}

TEST_CASE("peers: messages on a superseded connection are ignored") {
  struct Counter final : port::PeerListener {
    void on_messages(PeerId, std::vector<port::PeerEnvelope>&&) override { ++count; }
    int count = 0;
  };
  const auto counter = std::make_shared<Counter>();
  PeerInbox inbox(counter);
  const std::uint64_t first = inbox.next_login();
  const std::uint64_t second = inbox.next_login();
  CHECK(inbox.deliver(PeerId(2), first, {}));
  CHECK(inbox.deliver(PeerId(2), second, {}));
  CHECK_FALSE(inbox.deliver(PeerId(2), first, {}));
  CHECK(inbox.deliver(PeerId(3), first, {}));
  CHECK(counter->count == 3);
}

TEST_CASE(
    "peers: with auto_join a certificate needs no id and may have a wildcard, but the key is required") {
  const std::shared_ptr<const port::LoginKey> key = security::generate_login_key();
  const auto auto_joining = [](const std::shared_ptr<PeerAuthenticator>& from) {
    PeerRules rules = from->rules();
    rules.auto_join = true;
    auto known = std::make_shared<KnownPeers>();
    known->set_committed(from->known().all());
    return PeerAuthenticator(std::move(rules), std::move(known));
  };
  const PeerAuthenticator one = auto_joining(peer(1, key));
  const auto shared = certified("peers", {"*.test"}, {});
  CHECK(Met(auto_joining(peer(2, key)), one, shared).are_peers());
  CHECK(Met(auto_joining(peer(2, security::generate_login_key())), one, shared).dialled ==
        errc::peer_rejected);
  CHECK(Met(auto_joining(peer(2, key)), *peer(1, key), shared).dialled == errc::peer_rejected);
  CHECK(Met(auto_joining(peer(2, key)), one, certified("", {}, {})).dialled == errc::peer_rejected);

  const auto covers = [](const std::string& name, const char* address) {
    return check_certified_host(certified("", {name}, {}), address, PeerCertificates::shared) == errc::ok;
  };
  CHECK(covers("*.a.test", "tls://B.A.test:1"));
  for (const char* address :
       {"tls://a.test:1", "tls://.a.test:1", "tls://c.b.a.test:1", "tls://b.a.test.x:1"})
    CHECK_FALSE(covers("*.a.test", address));
  CHECK_FALSE(covers("b*.a.test", "tls://b1.a.test:1"));
  CHECK_FALSE(covers("*.0.0.1", "tls://10.0.0.1:1"));
}

}  // namespace peerq::remote
