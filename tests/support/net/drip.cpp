#include "support/net/drip.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

namespace peerq::test {

namespace {

void await_answer(RawSocket& socket) {
  std::byte first{};
  socket.read({&first, 1});
}

bool is_open(const std::unique_ptr<RawSocket>& socket) {
  std::array<char, 1'024> room{};
  ssize_t count = 0;
  do {
    count = ::recv(socket->handle(), room.data(), room.size(), MSG_DONTWAIT);
  } while (count > 0);
  return count < 0 && (errno == EAGAIN || errno == EWOULDBLOCK);
}

}  // namespace

Drip::Drip(const std::string& address, std::size_t count, const StreamBytes& begin, StreamBytes rest)
    : rest_(std::move(rest)) {
  for (std::size_t i = 1; i <= count; ++i) {
    sockets_.push_back(std::make_unique<RawSocket>(address));
    if (begin.empty()) continue;
    sockets_.back()->write(begin);
    // A client that finds the listen backlog full would be delayed by a second.
    if (i % 1'000 == 0) await_answer(*sockets_.back());
  }
}

void Drip::go_on(std::size_t count) {
  for (; count != 0 && said_ != rest_.size() * sockets_.size(); --count, ++said_)
    sockets_[said_ % sockets_.size()]->write(Bytes(rest_).subspan(said_ / sockets_.size(), 1));
}

std::size_t Drip::open_count() const {
  return static_cast<std::size_t>(std::count_if(sockets_.begin(), sockets_.end(), is_open));
}

}  // namespace peerq::test
