#include "site.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "harness/partition/waiting.hpp"
#include "peerq/cluster.hpp"
#include "support/certificates.hpp"
#include "support/paths.hpp"

namespace peerq::bridge_soak {

namespace {

std::string host_name(Host host) {
  if (host == bridge_host) return "bridge";
  if (host == application_host) return "device";
  return fmt::format("peer{}", host + 1);
}

std::string address_of(Host peer) { return fmt::format("tls://{}:7400", partition::Network::ip_of(peer)); }

}  // namespace

Site::Site(std::string directory)
    : directory_(std::move(directory)),
      network_(directory_, application_host + 1),
      processes_(network_, directory_) {
  const test::Authority authority(directory_, "authority");
  for (const Host peer : peer_hosts) {
    const std::string ip = partition::Network::ip_of(peer);
    const auto id = peer_id_of(directory_ + "/" + host_name(peer)).value();
    authority.issue(host_name(peer), {ip, fmt::format("IP:{},URI:urn:peerq:peer:{}", ip, id)});
    start(peer);
  }
  start(application_host);
  device_ = connect({application_host});
  device_->create_queue("outbox", {.type = QueueType::fifo}).value();
  cluster_ = connect(peer_hosts);
  cluster_->create_queue("readings", {.type = QueueType::fifo}).value();
  cluster_->add_user("device", {.keys = {create_login_key(directory_ + "/device.key").value()}}).value();
  cluster_->grant("device", "readings", Right::send).value();
  start(bridge_host);
}

Host Site::leader() {
  std::optional<Host> found;
  partition::wait_until("the cluster has a leader", [&] {
    const ClusterStatus status = cluster_->cluster_status().value_or(ClusterStatus());
    for (const PeerStatus& peer : status.peers) {
      for (const Host host : peer_hosts) {
        if (peer.serves && peer.address == address_of(host)) found = host;
      }
    }
    return found.has_value();
  });
  return *found;
}

void Site::start(Host host) {
  std::vector<std::string> command = arguments_of(host);
  command.insert(command.begin(), test::program_dir() + "peerq");
  processes_.start(host, host_name(host), std::move(command));
}

std::string Site::socket_of(Host host) const {
  return fmt::format("shm://{}/{}.socket", directory_, host_name(host));
}

std::vector<std::string> Site::arguments_of(Host host) const {
  const std::string name = host_name(host);
  const std::string peers = fmt::format("{},{},{}", address_of(0), address_of(1), address_of(2));
  if (host == application_host) return {"serve", name, "--listen=" + socket_of(host)};
  if (host == bridge_host) {
    return {"--dir=device",
            "bridge",
            "outbox",
            "--to=" + peers,
            "--to-queue=readings",
            "--to-user=device",
            "--to-key-file=device.key",
            "--to-ca-file=authority.crt"};
  }
  return {"serve",
          name,
          "--listen=" + address_of(host),
          "--listen=" + socket_of(host),
          "--peer=" + peers,
          "--cert-file=" + name + ".crt",
          "--cert-key-file=" + name + ".key",
          "--client-ca-file=authority.crt"};
}

Client Site::connect(const Hosts& hosts) const {
  std::vector<std::string> sockets;
  for (const Host host : hosts) sockets.push_back(socket_of(host));
  std::optional<Client> client;
  partition::wait_until(sockets.front() + " is served", [&] {
    auto connected = Client::connect(sockets, {.call_timeout = std::chrono::minutes(1)});
    if (connected) client = std::move(*connected);
    return client.has_value();
  });
  return std::move(*client);
}

}  // namespace peerq::bridge_soak
