// The choice of the cluster's voters, as a pure function.

#include "node/cluster/vote_rules.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <map>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace peerq::node {
namespace {

/// One letter for each peer, from id 1 on. Roles: v voter, r reserve, h learner with shards, l other learner.
/// The zone `-` is none.
struct PlannedVoters {
  explicit PlannedVoters(std::string_view roles, std::string_view zones = {}) {
    for (std::size_t i = 0; i < roles.size(); ++i) {
      const engine::MemberRow row{.peer = PeerId(i + 1),
                                  .votes = roles[i] == 'v',
                                  .replaces = {},
                                  .holds_shards = roles[i] == 'r' || roles[i] == 'h',
                                  .is_reserve = roles[i] == 'r',
                                  .zone = zones.empty() || zones[i] == '-' ? "" : std::string(1, zones[i])};
      members.push_back({row.peer, row});
    }
  }

  /// Applies the changes until there is none. Returns `v` for each voter and `.` for each learner.
  std::string settle(std::size_t replicas = 3) {
    std::size_t changes = 0;
    while (const auto change = plan_voters(situation(replicas))) {
      REQUIRE(++changes <= 2 * members.size());
      VoterCandidate& learner = members.at(change->learner.value - 1);
      REQUIRE((!learner.row.votes && learner.row.holds_shards && learner.fitness == Fitness::fit));
      learner.row.votes = true;
      if (change->voter == PeerId()) continue;
      REQUIRE((change->voter != PeerId(1) || learner.lists_itself));
      engine::MemberRow& voter = members.at(change->voter.value - 1).row;
      REQUIRE(voter.votes);
      voter.votes = false;
      voter.holds_shards = true;
      voter.is_reserve = voter.is_reserve || learner.row.is_reserve;
    }
    std::string roles;
    for (const VoterCandidate& member : members) roles += member.row.votes ? 'v' : '.';
    return roles;
  }

  VoteSituation situation(std::size_t replicas = 3) const {
    return {
        .members = members, .replicas = replicas, .leader = PeerId(1), .is_voter_leaving = is_voter_leaving};
  }
  bool expects(std::size_t member) const { return expects_vote(situation(), members.at(member)); }
  /// Sets the leader's `peers`: one letter for each member, and `p` for those in it.
  void list(std::string_view peers) {
    for (std::size_t i = 0; i < peers.size(); ++i) members.at(i).is_listed = peers[i] == 'p';
  }

  std::vector<VoterCandidate> members;
  bool is_voter_leaving = false;
};

TEST_CASE("voters: only reserves are promoted, up to the number of replicas and from four to five") {
  CHECK(PlannedVoters("vrrrr").settle() == "vvv..");
  CHECK(PlannedVoters("vrrrrr").settle(5) == "vvvvv.");
  CHECK(PlannedVoters("vvvvrr").settle() == "vvvvv.");
  CHECK(PlannedVoters("vhl").settle() == "v..");
  CHECK(PlannedVoters("vrrrr", "aabbc").settle() == "v.v.v");
}

TEST_CASE("voters: a fit reserve takes the vote of a voter that is gone, in any zone") {
  PlannedVoters cluster("vvvrr", "abcaa");
  cluster.members[3].fitness = cluster.members[2].fitness = Fitness::unfit;
  CHECK(cluster.settle() == "vvv..");
  cluster.members[2].fitness = Fitness::gone;
  CHECK(cluster.settle() == "vv..v");
  cluster.members[2].fitness = Fitness::fit;
  CHECK(cluster.settle() == "vvv..");
}

TEST_CASE("voters: a listed standby that restarts expects its vote before the leader has its report") {
  PlannedVoters cluster("vvvr");
  cluster.list("pp.p");
  cluster.members[3].fitness = Fitness::replaceable;
  CHECK(cluster.expects(3));
  CHECK(cluster.settle() == "vvv.");
}

TEST_CASE("voters: a standby takes the vote of a voter that has been silent for 30 s, a new one first") {
  PlannedVoters cluster("vvvrrh");
  cluster.members[4].is_new = cluster.members[5].is_new = true;
  CHECK_FALSE(cluster.expects(4));
  cluster.members[2].fitness = Fitness::unreachable;
  CHECK(cluster.settle() == "vvv...");
  CHECK_FALSE(cluster.expects(3));
  CHECK(cluster.expects(4));
  CHECK_FALSE(cluster.expects(5));
  cluster.members[2].fitness = Fitness::replaceable;
  SECTION("the new one is fit") { CHECK(cluster.settle() == "vv..v."); }
  SECTION("the new one is unfit") {
    cluster.members[4].fitness = Fitness::unfit;
    CHECK(cluster.expects(4));
    CHECK(cluster.settle() == "vv.v..");
  }
}

TEST_CASE("voters: a standby that lists itself is the first to get a vote") {
  PlannedVoters cluster("vvvrr");
  for (const std::size_t lasting : {0U, 1U, 2U, 4U}) cluster.members[lasting].lists_itself = true;
  cluster.members[3].is_new = true;
  cluster.members[2].fitness = Fitness::replaceable;
  CHECK(plan_voters(cluster.situation()).value().learner == PeerId(5));
}

TEST_CASE("voters: standbys that list themselves get the votes, whichever peers the leader lists") {
  PlannedVoters cluster("vvvrrr");
  cluster.list(GENERATE("------", "-pp---", "-ppp--", "---ppp"));
  for (const std::size_t lasting : {3U, 4U, 5U}) cluster.members[lasting].lists_itself = true;
  for (const std::size_t lasting : {3U, 4U, 5U}) CHECK(cluster.expects(lasting));
  CHECK(cluster.settle() == "...vvv");
}

TEST_CASE("voters: while a voter leaves, any standby takes the vote of an unreachable one at once") {
  PlannedVoters cluster("vvvr");
  cluster.is_voter_leaving = true;
  cluster.members[2].fitness = Fitness::unfit;
  CHECK(cluster.settle() == "vvv.");
  cluster.members[2].fitness = Fitness::unreachable;
  CHECK(cluster.expects(3));
  CHECK(cluster.settle() == "vv.v");
}

TEST_CASE("voters: a standby in the leader's peers takes the vote of a voter that is not") {
  PlannedVoters cluster("vvvr", "abcc");
  cluster.list("p--p");
  SECTION("unless the zones forbid it") {
    CHECK(cluster.expects(3));
    CHECK(cluster.settle() == "vv.v");
  }
  SECTION("of an unreachable one first") {
    for (VoterCandidate& member : cluster.members) member.row.zone.clear();
    cluster.members[2].fitness = Fitness::unreachable;
    CHECK(cluster.settle() == "vv.v");
  }
  SECTION("not of a running one while another voter is down") {
    cluster.list("pp-p");
    cluster.members[1].fitness = Fitness::unreachable;
    CHECK_FALSE(cluster.expects(3));
    CHECK(cluster.settle() == "vvv.");
  }
  SECTION("of the leader only if the standby lists itself") {
    cluster.members[3].row.zone = "a";
    cluster.list("-ppp");
    CHECK(cluster.settle() == "vvv.");
    cluster.members[3].lists_itself = true;
    CHECK(cluster.settle() == ".vvv");
  }
}

TEST_CASE("voters: votes pass to other zones only while all voters are fit, and never to a plain learner") {
  CHECK(PlannedVoters("vvvll", "aaabc").settle() == "vvv..");
  PlannedVoters cluster("vvvhh", "aaabc");
  cluster.members[2].fitness = Fitness::unfit;
  CHECK(cluster.settle() == "vvv..");
  cluster.members[2].fitness = Fitness::fit;
  CHECK(cluster.settle() == "v..vv");
}

TEST_CASE("voters: for any roles and zones the changes end, and no learner's zone has two voters too few") {
  for (std::uint64_t seed = 1; seed <= 500; ++seed) {
    INFO("seed " << seed);
    std::mt19937_64 random(seed);
    std::string roles = "v";
    std::string zones = "a";
    for (auto left = random() % 10; left > 0; --left) {
      roles += std::string_view("vrh")[random() % 3];
      zones += std::string_view("aabbc-")[random() % 6];
    }
    PlannedVoters cluster(roles, zones);
    for (VoterCandidate& member : cluster.members) {
      member.is_listed = random() % 3 == 0;
      member.lists_itself = random() % 3 == 0;
    }
    CHECK(std::ranges::count(cluster.settle(), 'v') >= std::ranges::count(roles, 'v'));
    std::map<std::string, int> voters;
    int most = 0;
    for (const VoterCandidate& member : cluster.members) {
      if (member.row.votes && !member.row.zone.empty()) most = std::max(most, ++voters[member.row.zone]);
    }
    for (const VoterCandidate& member : cluster.members) {
      if (!member.row.votes) CHECK(voters[member.row.zone] + 1 >= most);
    }
  }
}

}  // namespace
}  // namespace peerq::node
