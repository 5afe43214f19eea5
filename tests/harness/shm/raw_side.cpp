#include "harness/shm/raw_side.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <stdexcept>

#include "transports/shm/socket_file.hpp"

namespace peerq::test {

namespace {

shm::Channel connect_by_hand(const std::string& address) {
  os::Descriptor socket = shm::make_socket();
  shm::ConnectResult connected{};
  while ((connected = shm::connect_to(socket, shm::path_of(address).value())) == shm::ConnectResult::busy) {
    ::usleep(1'000);
  }
  if (connected != shm::ConnectResult::connected || !shm::send_hello(socket))
    throw std::runtime_error("no server is listening");
  pollfd waiting{socket.number(), POLLIN, 0};
  ::poll(&waiting, 1, -1);
  return shm::receive_welcome(std::move(socket), true).value();
}

}  // namespace

RawSide::RawSide(const std::string& address)
    : channel_(connect_by_hand(address)), writer_(channel_.outgoing), reader_(channel_.incoming) {}

bool RawSide::write(Bytes bytes) {
  while (!bytes.empty()) {
    const std::size_t count = std::min(writer_.free_space(bytes.size()).value(), bytes.size());
    writer_.write(bytes.first(count));
    bytes = bytes.subspan(count);
    if (writer_.publish()) channel_.wake_remote();
    if (!bytes.empty() && writer_.wait_for_space() && !sleep()) return false;
  }
  return true;
}

std::size_t RawSide::read(std::span<std::byte> room) {
  while (reader_.available().value() == 0) {
    if (reader_.sleep() && !sleep() && reader_.available().value() == 0) return 0;
  }
  const std::size_t count = std::min(reader_.available().value(), room.size());
  if (reader_.read(room.first(count))) channel_.wake_remote();
  return count;
}

bool RawSide::wait_for_end() {
  while (sleep()) {
  }
  return reader_.freeze().value_or(false);
}

bool RawSide::sleep() {
  std::array<pollfd, 2> waiting{
      {{channel_.socket.number(), POLLIN | POLLRDHUP, 0}, {channel_.local_event.number(), POLLIN, 0}}};
  ::poll(waiting.data(), waiting.size(), -1);
  std::array<std::byte, 64> wakeups;
  if (waiting[1].revents != 0) return ::read(channel_.local_event.number(), wakeups.data(), 8) == 8;
  return ::recv(channel_.socket.number(), wakeups.data(), wakeups.size(), MSG_DONTWAIT) > 0;
}

}  // namespace peerq::test
