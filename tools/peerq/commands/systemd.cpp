#include "tools/peerq/commands/systemd.hpp"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>

namespace peerq::tool {

Result<void> notify_systemd(std::string_view state) {
  const char* variable = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = variable == nullptr ? "" : variable;
  if (path.empty()) return {};
  const auto failed = [path](int number) {
    return Error(errc::unreachable,
                 fmt::format("cannot notify systemd at {}: {}", path, std::strerror(number)));
  };
  sockaddr_un address{};
  if (path.size() >= sizeof address.sun_path) return failed(ENAMETOOLONG);
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  if (path.front() == '@') address.sun_path[0] = '\0';  // the abstract namespace
  const int socket = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return failed(errno);
  const auto sent =
      ::sendto(socket, state.data(), state.size(), MSG_NOSIGNAL, reinterpret_cast<const sockaddr*>(&address),
               static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size()));
  const int number = errno;
  ::close(socket);
  if (sent < 0) return failed(number);
  return {};
}

}  // namespace peerq::tool
