#include "ports.hpp"

#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>
#include <system_error>

namespace demo {

/// The socket stays open and never listens, so a server with SO_REUSEADDR can listen beside it.
std::string reserve_address() {
  const int holder = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  sockaddr_in name{
      .sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  socklen_t size = sizeof name;
  if (holder < 0 || ::setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      ::bind(holder, reinterpret_cast<sockaddr*>(&name), size) != 0 ||
      ::getsockname(holder, reinterpret_cast<sockaddr*>(&name), &size) != 0)
    throw std::system_error(errno, std::generic_category(), "cannot reserve a port");
  return fmt::format("tcp://127.0.0.1:{}", ntohs(name.sin_port));
}

}  // namespace demo
