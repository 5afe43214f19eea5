#include "support/net/local_peers.hpp"

#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>
#include <fstream>
#include <stdexcept>
#include <system_error>

#include "peerq/users.hpp"

namespace peerq::test {

/// The socket stays open and never listens, so a server with SO_REUSEADDR can listen beside it.
std::string free_port() {
  const int holder = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  sockaddr_in name{
      .sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  socklen_t size = sizeof name;
  if (holder < 0 || ::setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      ::bind(holder, reinterpret_cast<sockaddr*>(&name), size) != 0 ||
      ::getsockname(holder, reinterpret_cast<sockaddr*>(&name), &size) != 0)
    throw std::system_error(errno, std::generic_category(), "cannot reserve a port");
  return std::to_string(ntohs(name.sin_port));
}

LocalPeers LocalPeers::choose(const std::string& directory, const Wanted& wanted) {
  std::ofstream file(directory + "/addresses");
  for (std::size_t peer = 0; peer < wanted.peers; ++peer) {
    if (peer < wanted.over_shm) {
      file << "shm://" << directory << "/socket" << peer << "\n";
    } else {
      file << "tcp://127.0.0.1:" << free_port() << "\n";
    }
  }
  file.close();
  create_login_key(directory + "/cluster.key").value();
  return LocalPeers(directory);
}

LocalPeers::LocalPeers(const std::string& directory) : directory_(directory) {
  std::ifstream file(directory + "/addresses");
  for (std::string address; file >> address;) addresses_.push_back(address);
  if (addresses_.empty()) throw std::runtime_error("no peers were chosen in " + directory);
}

NodeOptions LocalPeers::options(std::size_t peer) const {
  return {.data_dir = directory_ + "/peer" + std::to_string(peer),
          .cluster = ClusterOptions{
              .address = addresses_.at(peer), .peers = addresses_, .key_file = directory_ + "/cluster.key"}};
}

}  // namespace peerq::test
