// Each release together with this version: the client of one against the server of the other, rolling
// upgrades of a cluster under load, and the growth of a single node into a cluster with a spread queue.

#include <fmt/format.h>

#include <filesystem>
#include <stdexcept>
#include <vector>

#include "growth.hpp"
#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "rolling_upgrade.hpp"
#include "stage.hpp"
#include "support/net/local_peers.hpp"
#include "support/paths.hpp"

namespace peerq::upgrade {

namespace {

/// What a client prints when it goes through the API against a new, empty server.
std::string tour(const std::string& directory, const Version& client, const Version& server,
                 const std::string& scheme) {
  const Stage stage(fmt::format("{}/{}_client_{}_server_{}", directory, client.name, server.name, scheme));
  const std::string address =
      scheme == "shm" ? stage.local_address("tour") : scheme + "://127.0.0.1:" + test::free_port();
  Child serving(stage.directory(), "server", stage.serve_command(server, "data", address));
  stage.add_admin("data");
  std::string output = Child(stage.directory(), "client", {client.client, "tour", "tour.", address}).finish();
  serving.stop();
  return output;
}

/// Every mix of versions must print what the release prints alone.
void run_tours(const std::string& directory, const Version& released, const Version& current,
               std::uint64_t& tours) {
  const std::string expected = tour(directory, released, released, "tcp");
  for (const char* scheme : {"shm", "tcp", "tls"}) {
    for (const auto& [client, server] : {std::pair(released, current), std::pair(current, released)}) {
      if (tour(directory, client, server, scheme) != expected) {
        throw std::runtime_error(fmt::format(
            "the {} client and the {} server differ from the release over {}; compare the files client.log",
            client.name, server.name, scheme));
      }
      ++tours;
    }
  }
}

/// The programs that tests/compatibility/build_release.sh has built in `directory`/`commit`.
Version released_version(const std::string& directory, const std::string& commit, bool is_first_release) {
  const std::string programs =
      (std::filesystem::absolute(directory) / commit / "build/release/bin/").string();
  return {commit, programs + "peerq", programs + "example_compatibility", is_first_release};
}

std::string words_of(const Counts& counts) {
  return fmt::format(
      "upgraded_peers {} snapshots {} released_aborts {} calls {} repeated {} longest_send_ms {} "
      "failed {} lost {} duplicates {} reordered {}",
      counts.upgraded_peers, counts.snapshots, counts.released_aborts.load(), counts.calls, counts.repeated,
      counts.longest_send_ms, counts.failed, counts.lost, counts.duplicates, counts.reordered);
}

int run(int count, char** arguments) {
  crash::SoakProgram program("upgrade",
                             "Runs each release against this version, and upgrades its clusters under load.");
  std::uint64_t cycles = 1;
  std::uint64_t runs = 1;
  std::uint64_t backlog = 1'000'000;
  std::string release_dir;
  program.options().add_option("--cycles", cycles,
                               "how many clusters of each release are upgraded; 0 also skips the tours");
  program.options().add_option("--runs", runs, "how often a single node grows and has its queue spread");
  program.options().add_option("--backlog", backlog, "how many messages wait in that queue");
  program.options()
      .add_option("--released", release_dir,
                  "where the releases are built, each in a folder named after its commit")
      ->envname("PEERQ_RELEASED")
      ->required()
      ->check(CLI::ExistingDirectory);
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  if (cycles == 0 && runs == 0) {
    program.say("upgrade: --cycles and --runs cannot both be 0");
    return 2;
  }
  const std::vector<Version> releases{released_version(release_dir, "fba3c0e", true),
                                      released_version(release_dir, "c47ddd2", false)};
  const Version current{"current", test::program_dir() + "peerq", test::program_dir() + "compatibility"};

  crash::ScratchDirectory scratch("upgrade", crash::ScratchDirectory::Where::disk);
  Counts counts;
  std::uint64_t tours = 0;
  std::uint64_t done = 0;
  std::uint64_t grown = 0;
  std::uint64_t violations = 0;
  try {
    for (const Version& released : releases) {
      if (cycles != 0) run_tours(scratch.path(), released, current, tours);
    }
    for (; done < cycles && violations == 0; ++done) {
      for (const Version& released : releases) {
        program.progress(fmt::format("{} cycles, now from {}", done, released.name));
        const Stage stage(scratch.path() + "/cluster_" + released.name);
        run_rolling_upgrade(stage, released, current, program.seed() + done, counts);
        violations = counts.violations();
        if (violations != 0) break;
        std::filesystem::remove_all(stage.directory());
      }
    }
    for (; grown < runs && violations == 0; ++grown) {
      const Stage stage(scratch.path() + "/growth");
      run_growth_trial(stage, {releases.back(), current, backlog}, program, counts);
      violations = counts.violations() + (counts.longest_send_ms > spreading_send_ms_max ? 1 : 0);
      if (violations == 0) std::filesystem::remove_all(stage.directory());
    }
  } catch (const std::exception& error) {
    program.say(fmt::format("upgrade: {}", error.what()));
    ++violations;
  }
  if (violations != 0 && scratch.keep()) program.say("upgrade: logs and data are kept in " + scratch.path());
  return program.finish(fmt::format("tours {} cycles {} runs {} {}", tours, done, grown, words_of(counts)),
                        violations, done == cycles && grown == runs);
}

}  // namespace

}  // namespace peerq::upgrade

int main(int count, char** arguments) {
  return peerq::crash::run_soak("upgrade", peerq::upgrade::run, count, arguments);
}
