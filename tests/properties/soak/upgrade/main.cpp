// The last release together with this version: the client of one against the server of the other, rolling
// upgrades and rollbacks of a cluster under load, and the growth of a single node into a cluster with a
// spread queue. The release before it must be refused. That trial and those of the bridge and the dead-letter
// commands always run, so --cycles 0 --runs 0 tests only those.

#include <fmt/format.h>

#include <filesystem>
#include <stdexcept>
#include <vector>

#include "bridge_trial.hpp"
#include "growth.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/storage/newer_data.hpp"
#include "refusal_trial.hpp"
#include "rolling_upgrade.hpp"
#include "stage.hpp"
#include "support/net/local_peers.hpp"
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

/// A released server applies the filter of each command, and a redrive moves the rest.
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
    Child(stage.directory(), verb, command).finish();
  }
  if (failed.statistics().value().ready != 1)
    throw std::runtime_error("the commands left the wrong number of dead letters in " + released.name);
  Child(stage.directory(), "redrive", {current.tool, "-s", address, "redrive", "failed"}).finish();
  wait_until("both are redriven", [&] { return orders.statistics().value().ready == 2; }, 2min, costly_pause);
  client.close().value();
  serving.stop();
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
  if (!received.contains("from the guest"))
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
  run_sharing_trial(directory, released, current);
  run_sharing_trial(directory, current, released);
  run_format_trial(directory, released);
}

std::string words_of(const Counts& counts) {
  return fmt::format(
      "upgraded_peers {} rolled_back_peers {} keyed_messages {} snapshots {} digest_checks {} "
      "calls {} repeated {} longest_send_ms {} failed {} lost {} duplicates {} "
      "reordered {}",
      counts.upgraded_peers, counts.rolled_back_peers, counts.keyed_messages, counts.snapshots,
      counts.digest_checks, counts.calls, counts.repeated, counts.longest_send_ms, counts.failed, counts.lost,
      counts.duplicates, counts.reordered);
}

/// Returns the number of violations, 0 or 1.
std::uint64_t report_slow_send(const crash::SoakProgram& program, const Counts& counts) {
  if (counts.longest_send_ms <= spreading_send_ms_max) return 0;
  program.say(fmt::format("upgrade: violation: a send took {} ms after spread_queue, and the limit is {} ms",
                          counts.longest_send_ms, spreading_send_ms_max));
  return 1;
}

int run(int count, char** arguments) {
  crash::SoakProgram program(
      "upgrade", "Runs the last release against this version, and upgrades its clusters under load.");
  std::uint64_t cycles = 1;
  std::uint64_t runs = 1;
  std::uint64_t backlog = 1'000'000;
  std::string release_dir;
  program.options().add_option("--cycles", cycles, "how many clusters are upgraded; 0 also skips the tours");
  program.options().add_option("--runs", runs, "how often a single node grows and has its queue spread");
  program.options().add_option("--backlog", backlog, "how many messages wait in that queue");
  program.options()
      .add_option("--released", release_dir,
                  "where the releases are built, each in a folder named after its commit")
      ->envname("PEERQ_RELEASED")
      ->required()
      ->check(CLI::ExistingDirectory);
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  const Version refused = released_version(release_dir, "31c220f4");
  const Version released = released_version(release_dir, last_release);
  const Version current = current_version();

  test::TemporaryDirectory scratch("upgrade", test::TemporaryDirectory::Where::disk);
  Counts counts;
  std::uint64_t tours = 0;
  std::uint64_t done = 0;
  std::uint64_t grown = 0;
  std::uint64_t violations = 0;
  try {
    run_refusal_trial(scratch.path(), refused, current);
    run_bridge_trial(Stage(scratch.path() + "/bridge"), released, current);
    run_dead_letter_trial(scratch.path(), released, current);
    if (cycles != 0) {
      run_tours(scratch.path(), released, current, tours);
      run_directory_trials(scratch.path(), released, current);
    }
    for (; done < cycles && violations == 0; ++done) {
      program.progress(fmt::format("{} cycles", done));
      const Stage stage(scratch.path() + "/cluster");
      run_rolling_upgrade(stage, released, current, program.seed() + done, counts);
      violations = counts.violations();
      if (violations == 0) std::filesystem::remove_all(stage.directory());
    }
    for (; grown < runs && violations == 0; ++grown) {
      const Stage stage(scratch.path() + "/growth");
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
