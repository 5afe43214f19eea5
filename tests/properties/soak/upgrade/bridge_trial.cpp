#include "bridge_trial.hpp"

#include <cstdint>
#include <filesystem>
#include <stdexcept>
#include <string>

#include "harness/history/numbered_messages.hpp"
#include "peerq/cluster.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::upgrade {

void run_bridge_trial(const Stage& stage, const Version& released, const Version& current) {
  constexpr std::uint64_t count = 3'000;
  const std::string& directory = stage.directory();
  Node device = Node::open({.data_dir = directory + "/device"}).value();
  history::send_numbered(device.create_queue("outbox", {.type = QueueType::fifo}).value(), 0, count);
  device.close().value();
  std::filesystem::copy(directory + "/device", directory + "/clone",
                        std::filesystem::copy_options::recursive);

  const std::string address = "tls://127.0.0.1:" + test::free_port();
  Child server(directory, "server", stage.serve_command(released, "hub", address));
  stage.add_admin("hub");
  Client hub = stage.connect_as_admin({address}).value();
  const Queue readings = hub.create_queue("readings", {.type = QueueType::fifo}).value();
  const Queue unfit = hub.create_queue("unfit", {.deduplication_window = Milliseconds(0)}).value();
  hub.add_user("device", {.keys = {create_login_key(directory + "/device.key").value()}}).value();
  hub.grant("device", "*", Right::send).value();

  const auto start_bridge = [&](const std::string& source, const std::string& target) {
    return Child(directory, source + "_to_" + target,
                 {current.tool, "--dir=" + source, "bridge", "outbox", "--until-empty", "--to=" + address,
                  "--to-queue=" + target, "--to-user=device", "--to-key-file=device.key",
                  "--to-ca-file=authority.crt"});
  };
  Child refused = start_bridge("device", "unfit");
  wait_until("the bridge to an unfit target ends", [&] { return refused.ended().has_value(); });
  if (refused.ended()->status != 1 || unfit.statistics().value().ready != 0)
    throw std::runtime_error("a target without deduplication was not refused; see " + refused.log());
  for (const char* source : {"device", "clone"}) {
    const std::string output = start_bridge(source, "readings").finish();
    if (!output.contains("forwarded " + std::to_string(count)))
      throw std::runtime_error("the bridge did not forward every message: " + output);
  }
  if (history::check_numbered(readings, count).violations() != 0)
    throw std::runtime_error(released.name + " did not get each message once and in group order");
  hub.close().value();
  server.stop();
}

}  // namespace peerq::upgrade
