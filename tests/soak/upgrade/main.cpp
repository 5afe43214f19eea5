// Each release together with this version: the client of one against the server of the other, rolling
// upgrades and rollbacks of a cluster under load, and the growth of a single node into a cluster with a
// spread queue. The trials of the bridge and the dead-letter commands always run, so --cycles 0 --runs 0
// tests only those.

#include <fmt/format.h>

#include <array>
#include <filesystem>
#include <stdexcept>
#include <vector>

#include "bridge_trial.hpp"
#include "growth.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/storage/newer_data.hpp"
#include "rolling_upgrade.hpp"
#include "stage.hpp"
#include "support/net/local_peers.hpp"
#include "support/paths.hpp"
#include "support/temporary_directory.hpp"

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

/// A released server either applies a filter or does not act at all, and a redrive must still work.
void run_dead_letter_trial(const std::string& directory, const Version& released, const Version& current) {
  const Stage stage(fmt::format("{}/dead_{}", directory, released.name));
  Child serving(stage.directory(), "server",
                stage.serve_command(released, "data", "tcp://127.0.0.1:" + test::free_port()));
  stage.add_admin("data");
  const std::string address = stage.local_address("data");
  Client client = Client::connect({address}).value();
  const Queue orders = client.create_queue("orders", {.dead_letter_queue = "failed"}).value();
  for (const char* reason : {"declined", "unknown"}) {
    orders.send("order").value();
    orders.receive().value().at(0).reject(reason).value();
  }
  const Queue failed = client.open_queue("failed").value();
  wait_until(
      "both are dead letters", [&] { return failed.statistics().value().ready == 2; }, 2min, costly_pause);
  for (const char* verb : {"reasons", "list", "retry", "delete"}) {
    std::vector<std::string> command{current.tool, "-s", address, "--yes"};
    command.insert(command.end(), {"dead-letter", verb, "failed", "--reason=declined"});
    if (released.has_topics()) {
      Child(stage.directory(), verb, command).finish();
    } else {
      expect_refusal(stage, verb, command, errc::not_supported);
    }
  }
  if (failed.statistics().value().ready != (released.has_topics() ? 1U : 2U))
    throw std::runtime_error("the commands left the wrong number of dead letters in " + released.name);
  Child(stage.directory(), "redrive", {current.tool, "-s", address, "redrive", "failed"}).finish();
  wait_until(
      "both are redriven", [&] { return orders.statistics().value().ready == 2; }, 2min, costly_pause);
  client.close().value();
  serving.stop();
}

/// Throws unless `tool --dir` is refused with data_dir_locked.
void expect_locked(const Stage& stage, const Version& version) {
  expect_refusal(stage, "locked_" + version.name, {version.tool, "--dir", "data", "queue", "list"},
                 errc::data_dir_locked);
}

/// The first two releases do not share a directory. Each version must keep the other out, and a client of the
/// directory must go on once the release has left.
void run_lock_trial(const std::string& directory, const Version& released, const Version& current) {
  const Stage stage(fmt::format("{}/lock_{}", directory, released.name));
  Child serving(stage.directory(), "server",
                stage.serve_command(released, "data", "tcp://127.0.0.1:" + test::free_port()));
  stage.add_admin("data");
  expect_locked(stage, current);
  serving.stop();
  auto client = Client::open({.data_dir = stage.directory() + "/data"}).value();
  if (client.list_users().value().size() != 1) throw std::runtime_error("the release's user is missing");
  // The first release cannot read the upgraded directory, and says so before it tries the lock.
  if (!released.is_first_release()) expect_locked(stage, released);
  client.close().value();
}

/// The tool of one version uses a directory that the other hosts, and hosts it when that one has left.
void run_sharing_trial(const std::string& directory, const Version& host, const Version& guest) {
  const Stage stage(fmt::format("{}/{}_hosts_{}", directory, host.name, guest.name));
  Child serving(stage.directory(), "server",
                stage.serve_command(host, "data", "tcp://127.0.0.1:" + test::free_port()));
  stage.add_admin("data");
  Child(stage.directory(), "create", {guest.tool, "--dir", "data", "queue", "create", "jobs"}).finish();
  Child(stage.directory(), "send", {guest.tool, "--dir", "data", "send", "jobs", "from the guest"}).finish();
  serving.stop();
  const std::string received =
      Child(stage.directory(), "receive", {guest.tool, "--dir", "data", "receive", "jobs"}).finish();
  if (received.find("from the guest") == std::string::npos)
    throw std::runtime_error(host.name + " did not store the message of " + guest.name);
}

/// The release must refuse a directory that has stored an entry of a newer version, and its backup.
void run_format_trial(const std::string& directory, const Version& released) {
  const Stage stage(fmt::format("{}/format_{}", directory, released.name));
  const std::uint16_t later = engine::entry_version + 1;
  auto store = test::open_store_of_version(stage.directory() + "/data", later).value();
  test::commit_entry_of_version(*store, later).value();
  store->copier()->copy(stage.directory() + "/backup", {}).value();
  store.reset();
  const errc refusal = errc::data_dir_unsupported;
  expect_refusal(stage, "open", {released.tool, "--dir", "data", "queue", "list"}, refusal);
  expect_refusal(stage, "salvage", {released.tool, "salvage", "data", "new"}, refusal);
  expect_refusal(stage, "restore", {released.tool, "restore", "backup", "new"}, refusal);
}

void run_directory_trials(const std::string& directory, const Version& released, const Version& current) {
  if (!released.shares_directories()) return run_lock_trial(directory, released, current);
  run_sharing_trial(directory, released, current);
  run_sharing_trial(directory, current, released);
  if (released.allows_rollback()) run_format_trial(directory, released);
}

constexpr std::array released_commits{"fba3c0e", "c47ddd2", "a7d0634", "2178c950", "9579db96"};

/// The programs that tests/compatibility/build_release.sh has built below `directory`, from the release with
/// the number `oldest` on.
std::vector<Version> released_versions(const std::string& directory, std::size_t oldest) {
  std::vector<Version> versions;
  for (std::size_t number = oldest; number <= released_commits.size(); ++number) {
    const std::string commit = released_commits.at(number - 1);
    const std::string programs =
        (std::filesystem::absolute(directory) / commit / "build/release/bin/").string();
    versions.push_back({commit, programs + "peerq", programs + "example_compatibility", number});
  }
  return versions;
}

/// Any release but the first. The clients of the second do not know that a queue can be spread.
const Version& release_to_grow(const std::vector<Version>& releases, std::uint64_t seed) {
  const std::size_t skipped = releases.front().is_first_release() ? 1 : 0;
  return releases.at(skipped + seed % (releases.size() - skipped));
}

std::string words_of(const Counts& counts) {
  return fmt::format(
      "upgraded_peers {} rolled_back_peers {} keyed_messages {} snapshots {} digest_checks {} "
      "released_aborts {} calls {} repeated {} longest_send_ms {} failed {} lost {} duplicates {} "
      "reordered {}",
      counts.upgraded_peers, counts.rolled_back_peers, counts.keyed_messages, counts.snapshots,
      counts.digest_checks, counts.released_aborts.load(), counts.calls, counts.repeated,
      counts.longest_send_ms, counts.failed, counts.lost, counts.duplicates, counts.reordered);
}

/// Returns the number of violations, 0 or 1.
std::uint64_t report_slow_send(const crash::SoakProgram& program, const Counts& counts) {
  if (counts.longest_send_ms <= spreading_send_ms_max) return 0;
  program.say(fmt::format("upgrade: violation: a send took {} ms after spread_queue, and the limit is {} ms",
                          counts.longest_send_ms, spreading_send_ms_max));
  return 1;
}

int run(int count, char** arguments) {
  crash::SoakProgram program("upgrade",
                             "Runs each release against this version, and upgrades its clusters under load.");
  std::uint64_t cycles = 1;
  std::uint64_t runs = 1;
  std::uint64_t backlog = 1'000'000;
  std::size_t oldest = 1;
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
  program.options()
      .add_option("--oldest", oldest, "leave out the releases before this one; 1 is the first")
      ->check(CLI::Range(std::size_t{1}, released_commits.size()));
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  const std::vector<Version> releases = released_versions(release_dir, oldest);
  const Version current{.name = "current",
                        .tool = test::program_dir() + "peerq",
                        .client = test::program_dir() + "compatibility",
                        .number = released_commits.size() + 1};

  test::TemporaryDirectory scratch("upgrade", test::TemporaryDirectory::Where::disk);
  Counts counts;
  std::uint64_t tours = 0;
  std::uint64_t done = 0;
  std::uint64_t grown = 0;
  std::uint64_t violations = 0;
  try {
    for (const Version& released : releases) {
      if (released.number >= 3)
        run_bridge_trial(Stage(scratch.path() + "/bridge_" + released.name), released, current);
      run_dead_letter_trial(scratch.path(), released, current);
      if (cycles == 0) continue;
      run_tours(scratch.path(), released, current, tours);
      run_directory_trials(scratch.path(), released, current);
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
      const Version& released = release_to_grow(releases, program.seed() + grown);
      run_growth_trial(stage, {released, current, backlog}, program, counts);
      violations = counts.violations() + report_slow_send(program, counts);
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
