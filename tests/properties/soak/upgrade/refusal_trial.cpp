#include "refusal_trial.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <fstream>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "support/net/local_peers.hpp"

namespace peerq::upgrade {

namespace {

using Words = std::vector<std::string>;

bool names_upgrade_step(const std::string& log) {
  std::string output;
  std::getline(std::ifstream(log), output, '\0');
  return output.contains("version_mismatch") &&
         output.contains("before 0.6.0, which is too old; upgrade it to 0.6.0");
}

void expect_upgrade_step(const Stage& stage, const std::string& name, Words words) {
  expect_refusal(stage, name, std::move(words), errc::version_mismatch);
  if (!names_upgrade_step(stage.directory() + "/" + name + ".log"))
    throw std::runtime_error(name + " does not name the upgrade step");
}

/// Runs the tool until it succeeds, and returns its output.
std::string when_served(const Stage& stage, const Version& version, const std::string& server, Words words) {
  words.insert(words.begin(), {version.tool, "-s", stage.local_address(server)});
  std::string output;
  const auto succeeds = [&] {
    Child tool(stage.directory(), "tool", words);
    wait_until("the tool ends", [&] { return tool.ended().has_value(); });
    if (tool.ended()->status == 0) output = tool.finish();
    return tool.ended()->status == 0;
  };
  wait_until(server + " serves", succeeds, 2min, costly_pause);
  return output;
}

void store_message(const Stage& stage, const Version& version, const std::string& server) {
  when_served(stage, version, server, {"queue", "create", "jobs"});
  when_served(stage, version, server, {"send", "jobs", "precious"});
}

void check_message(const Stage& stage, const Version& version, const std::string& server) {
  const std::string listed = when_served(stage, version, server, {"list", "jobs"});
  if (!listed.contains("precious") || listed.contains("intruding"))
    throw std::runtime_error(server + " has other messages than before: " + listed);
}

void refuse_client_and_guest(const Stage& stage, const Version& host, const Version& guest) {
  const std::string address = "tcp://127.0.0.1:" + test::free_port();
  Child serving(stage.directory(), "server", stage.serve_command(host, "data", address));
  store_message(stage, host, "data");
  expect_upgrade_step(stage, "tcp", {guest.tool, "-s", address, "send", "jobs", "intruding"});
  expect_upgrade_step(stage, "shm",
                      {guest.tool, "-s", stage.local_address("data"), "send", "jobs", "intruding"});
  expect_upgrade_step(stage, "guest", {guest.tool, "--dir", "data", "send", "jobs", "intruding"});
  check_message(stage, host, "data");
  serving.stop();
}

/// Three peers, and the address of a fourth.
class MixedPeers {
 public:
  explicit MixedPeers(const Stage& stage) : stage_(stage) {
    while (addresses_.size() < 4) addresses_.push_back("tcp://127.0.0.1:" + test::free_port());
  }

  static std::string name(std::size_t peer) { return fmt::format("peer{}", peer + 1); }
  Words command(std::size_t peer, const Version& version) const {
    Words words = stage_.serve_command(version, name(peer), addresses_.at(peer));
    const auto members = fmt::to_string(fmt::join(addresses_.begin(), addresses_.begin() + 3, ","));
    words.insert(words.end(), {"--peer", members, "--cluster-key-file", "cluster.key"});
    return words;
  }
  Child& start(std::size_t peer, const Version& version) {
    return processes_.at(peer).emplace(stage_.directory(), name(peer), command(peer, version));
  }
  Child& operator[](std::size_t peer) { return processes_.at(peer).value(); }

 private:
  const Stage& stage_;
  Words addresses_;
  std::array<std::optional<Child>, 3> processes_;
};

void refuse_peers(const Stage& stage, const Version& refused, const Version& current) {
  MixedPeers peers(stage);
  peers.start(0, refused);
  Words founder = peers.command(1, current);
  founder.at(2) = "founder";
  expect_upgrade_step(stage, "bootstrap", founder);
  for (const std::size_t peer : {1U, 2U}) peers.start(peer, refused);
  store_message(stage, refused, "peer1");
  expect_upgrade_step(stage, "join", peers.command(3, current));

  // One peer skips a release. Both sides say so, and the others still serve.
  peers[2].stop();
  peers.start(2, current);
  wait_until("both sides log the upgrade step",
             [&] { return names_upgrade_step(peers[0].log()) && names_upgrade_step(peers[2].log()); });
  check_message(stage, refused, "peer1");

  // The whole cluster comes forward after a stop. A peer that is left behind does not disturb it.
  for (const std::size_t peer : {0U, 1U, 2U}) peers[peer].stop();
  peers.start(0, refused);
  for (const std::size_t peer : {1U, 2U}) peers.start(peer, current);
  when_served(stage, current, "peer2", {"send", "jobs", "later"});
  check_message(stage, current, "peer2");
  peers[0].stop();
  peers.start(0, current);
  peers[1].stop();
  when_served(stage, current, "peer1", {"send", "jobs", "last"});
  check_message(stage, current, "peer1");
  for (const std::size_t peer : {0U, 2U}) peers[peer].stop();
}

}  // namespace

void run_refusal_trial(const std::string& directory, const Version& refused, const Version& current) {
  refuse_client_and_guest(Stage(directory + "/refused_client"), current, refused);
  refuse_client_and_guest(Stage(directory + "/refused_server"), refused, current);
  refuse_peers(Stage(directory + "/refused_peers"), refused, current);
}

}  // namespace peerq::upgrade
