#include "support/net/told_process.hpp"

#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <stdexcept>
#include <utility>

#include "harness/crash/process.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

namespace {

/// Threads of an earlier test may just be ending.
void await_single_thread() {
  const auto is_alone = [] {
    return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {}) == 1;
  };
  wait_until("this process has only one thread and can be forked", is_alone);
}

}  // namespace

TextChannel::~TextChannel() { ::close(socket_); }

void TextChannel::tell(std::string_view text) {
  if (::send(socket_, text.data(), text.size(), MSG_NOSIGNAL) < 0)
    throw std::runtime_error("the other process has gone");
}

std::string TextChannel::hear() {
  const timeval patience{.tv_sec = patience_.count(), .tv_usec = 0};
  ::setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  std::array<char, 4'096> room{};
  const ssize_t count = ::recv(socket_, room.data(), room.size(), 0);
  if (count <= 0) throw std::runtime_error("the other process says nothing");
  return {room.data(), static_cast<std::size_t>(count)};
}

ToldProcess::ToldProcess(const std::function<int(TextChannel&)>& work) {
  await_single_thread();
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0)
    throw std::runtime_error("there are no descriptors left");
  process_ = crash::start_fork([&] {
    ::close(ends[0]);
    TextChannel channel(ends[1], std::chrono::minutes(20));  // the test may be busy with others
    return work(channel);
  });
  ::close(ends[1]);
  channel_ = std::make_unique<TextChannel>(ends[0], wait_limit);
}

void ToldProcess::kill() noexcept {
  if (process_ == 0) return;
  crash::kill_hard(process_);
  crash::wait_for(std::exchange(process_, 0));
}

std::string ToldProcess::wait() { return crash::wait_for(std::exchange(process_, 0)).text(); }

}  // namespace peerq::test
