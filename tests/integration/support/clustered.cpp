#include "integration/support/clustered.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <string_view>
#include <thread>

#include "peerq/transports/inproc.hpp"
#include "peerq/users.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::test {

namespace {

std::string_view way_between() {
  const char* const chosen = std::getenv("PEERQ_TEST_WAY");  // NOLINT(concurrency-mt-unsafe)
  return chosen == nullptr ? "inproc" : chosen;
}

}  // namespace

Clustered::Clustered(std::size_t peers, std::size_t founders, std::string_view way)
    : way_(way.empty() ? way_between() : way), founders_(founders == 0 ? peers : founders), nodes_(peers) {
  if (way_ == "inproc") inside_ = {make_inproc_transport()};
  for (std::size_t i = 0; i < peers; ++i) {
    const std::string name = "peer" + std::to_string(i);
    if (way_ == "inproc") addresses_.push_back("inproc://" + name);
    if (way_ == "shm") addresses_.push_back("shm://" + directory_.inside(name));
    if (way_ == "tcp") addresses_.push_back("tcp://127.0.0.1:" + free_port());
    if (way_ == "tls") addresses_.push_back("tls://localhost:" + free_port());
  }
  key_file_ = directory_.inside("cluster.key");
  REQUIRE(create_login_key(key_file_));
  user_key_file_ = directory_.inside("user.key");
  user_key_ = create_login_key(user_key_file_).value();
}

/// As an operator gets it: for the id that the directory has now.
CertificateFiles Clustered::certificate_of(std::size_t peer) const {
  const std::uint64_t id = peer_id_of(directory_of(peer)).value();
  const std::lock_guard lock(mutex_);
  const auto [found, is_new] = certificates_.try_emplace(id);
  if (is_new) found->second = authority_.issue("peer" + std::to_string(id), of_peer(id));
  return found->second;
}

NodeOptions Clustered::options(std::size_t peer) const {
  ClusterOptions cluster;
  cluster.address = addresses_[peer];
  cluster.peers.assign(addresses_.begin(), addresses_.begin() + static_cast<std::ptrdiff_t>(founders_));
  cluster.transports = inside_;
  cluster.election_timeout = election_timeout_;
  if (way_ == "tcp") cluster.key_file = key_file_;
  if (way_ == "tls") {
    const CertificateFiles files = certificate_of(peer);
    cluster.tls = {
        .certificate_file = files.certificate, .key_file = files.key, .authority_file = authority_.file()};
  }
  return {.data_dir = directory_of(peer), .cluster = std::move(cluster)};
}

Result<Client> Clustered::connect(const std::vector<std::size_t>& peers) const {
  std::vector<std::string> addresses;
  for (const std::size_t peer : peers) addresses.push_back(addresses_[peer]);
  return Client::connect(addresses, {.credentials = {.user = "ann", .key_file = user_key_file_},
                                     .tls = {.authority_file = authority_.file()},
                                     .transports = inside_});
}

void Clustered::admit_client() {
  REQUIRE(node(0).add_user("ann", {.keys = {user_key_}, .administrator = true}));
  // Each peer hears of it a moment later.
  for (std::size_t i = 0; i < nodes_.size(); ++i)
    REQUIRE((!runs(i) || eventually([&] { return connect({i}).has_value(); })));
}

void Clustered::open() {
  std::vector<std::thread> threads;
  std::vector<Result<void>> opened(founders_);
  for (std::size_t i = 0; i < founders_; ++i) {
    if (!runs(i)) threads.emplace_back([this, i, &opened] { opened[i] = open(i); });
  }
  for (auto& thread : threads) thread.join();
  for (const auto& result : opened) {
    REQUIRE_NOTHROW(result.value());
  }
  // A catalog change that meets the first leadership transfer may end with outcome_unknown.
  leader();
}

Result<void> Clustered::open(std::size_t peer, const NodeOptions& options) {
  auto node = Node::open(options);
  if (!node) return std::move(node).error();
  nodes_[peer] = std::move(*node);
  return {};
}

void Clustered::close(std::size_t peer) {
  CHECK_NOTHROW(node(peer).close().value());
  nodes_[peer].reset();
}

std::size_t Clustered::leader() {
  std::size_t leader = 0;
  REQUIRE(eventually([&] {
    std::vector<std::string> named;
    for (auto& node : nodes_) {
      if (!node) continue;
      const auto status = node->cluster_status().value();
      const auto serving = std::find_if(status.peers.begin(), status.peers.end(),
                                        [](const PeerStatus& peer) { return peer.serves; });
      named.push_back(serving == status.peers.end() ? "" : serving->address);
    }
    const auto is_same = [&](const std::string& address) { return address == named.front(); };
    if (!std::all_of(named.begin(), named.end(), is_same)) return false;
    const auto found = std::find(addresses_.begin(), addresses_.end(), named.front());
    leader = static_cast<std::size_t>(found - addresses_.begin());
    return found != addresses_.end() && runs(leader);
  }));
  return leader;
}

std::uint64_t Clustered::id_at(std::size_t asked, std::size_t peer) {
  for (const PeerStatus& one : node(asked).cluster_status().value().peers) {
    if (one.address == addresses_[peer]) return one.id;
  }
  return 0;
}

std::string next_body(const Queue& queue, std::chrono::milliseconds wait) {
  const auto got = queue.receive({.wait = wait});
  if (!got) return got.error().text();
  if (got->empty()) return "nothing";
  if (got->front().receive_count() > 1) return "a message that was received before";
  const auto erased = got->front().erase();
  return erased ? std::string(got->front().body()) : erased.error().text();
}

}  // namespace peerq::test
