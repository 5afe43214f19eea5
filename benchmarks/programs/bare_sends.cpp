// The floor of lone_sends.cpp: the same threads, and the same direct write and sync, but no queue.
//
//   node  The caller writes.
//   host  The caller wakes a writer, which wakes the caller.
//   tcp   The caller sends to the server's loop, which wakes the writer. The writer answers to the client's
//         loop, which wakes the caller.

#include <fcntl.h>
#include <linux/futex.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <span>
#include <string>
#include <thread>
#include <utility>

#include "lone_sends.hpp"

namespace {

using peerq::bench::time_lone_sends;
using Body = std::array<char, peerq::bench::lone_body_bytes>;
using Answer = std::array<char, 160>;

/// A failure ends the process, because the other threads would wait forever.
void require(bool has_succeeded, const char* what) {
  if (has_succeeded) return;
  std::perror(what);
  std::_Exit(1);
}

/// A ring of blocks that are written beforehand, so that a commit changes no metadata.
class Journal {
 public:
  explicit Journal(const std::string& path) : file_(::open(path.c_str(), O_RDWR | O_CREAT, 0600)) {
    require(file_ >= 0, path.c_str());
    while (written_ < block_count) write_block();
    require(::fsync(file_) == 0, "fsync");
    ::posix_fadvise(file_, 0, 0, POSIX_FADV_DONTNEED);
    ::fcntl(file_, F_SETFL, O_DIRECT);  // As in peerq, the page cache is used if this fails.
  }

  void commit(const Body& body) {
    std::ranges::copy(body, block_.begin());
    write_block();
    require(::fdatasync(file_) == 0, "fdatasync");
  }

 private:
  static constexpr off_t block_bytes = 4096;
  static constexpr off_t block_count = 2048;

  void write_block() {
    const off_t offset = written_++ % block_count * block_bytes;
    require(::pwrite(file_, block_.data(), block_.size(), offset) == block_bytes, "pwrite");
  }

  alignas(block_bytes) std::array<char, block_bytes> block_{};
  off_t written_ = 0;
  int file_;
};

/// Lets one thread wake another. Unlike `std::binary_semaphore`, it never spins.
class Event {
 public:
  void set() {
    is_set_.store(1);
    ::syscall(SYS_futex, &is_set_, FUTEX_WAKE_PRIVATE, 1, nullptr, nullptr, 0);
  }
  void wait() {
    while (is_set_.exchange(0) == 0)
      ::syscall(SYS_futex, &is_set_, FUTEX_WAIT_PRIVATE, 0, nullptr, nullptr, 0);
  }

 private:
  std::atomic<std::uint32_t> is_set_{0};
};

/// One end of a connection, which waits for input as an event loop does.
class Socket {
 public:
  explicit Socket(int socket) : socket_(socket) {
    const int on = 1;
    require(::setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "setsockopt");
    epoll_event event{.events = EPOLLIN, .data = {}};
    require(::epoll_ctl(epoll_, EPOLL_CTL_ADD, socket_, &event) == 0, "epoll_ctl");
  }

  void send(std::span<const char> bytes) const {
    require(::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL) == std::ssize(bytes), "send");
  }

  void receive(std::span<char> bytes) const {
    while (!bytes.empty()) {
      epoll_event event{};
      ::epoll_wait(epoll_, &event, 1, -1);  // If this is interrupted, `recv` waits.
      const ssize_t count = ::recv(socket_, bytes.data(), bytes.size(), 0);
      require(count > 0, "recv");
      bytes = bytes.subspan(static_cast<std::size_t>(count));
    }
  }

 private:
  int socket_;
  int epoll_ = ::epoll_create1(0);
};

struct Connection {
  Socket client;
  Socket server;
};

Connection connect_on_loopback() {
  sockaddr_in loopback{};
  loopback.sin_family = AF_INET;
  loopback.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  auto* const address = reinterpret_cast<sockaddr*>(&loopback);
  socklen_t size = sizeof loopback;
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  require(::bind(listener, address, size) == 0, "bind");
  require(::listen(listener, 1) == 0, "listen");
  require(::getsockname(listener, address, &size) == 0, "getsockname");
  const int client = ::socket(AF_INET, SOCK_STREAM, 0);
  require(::connect(client, address, size) == 0, "connect");
  return {Socket(client), Socket(::accept(listener, nullptr, nullptr))};
}

template <class Step>
std::jthread repeat_on_thread(const char* name, int times, Step step) {
  return std::jthread([=] {
    ::pthread_setname_np(::pthread_self(), name);
    for (int number = 0; number < times; ++number) step();
  });
}

void send_through_writer(Journal& journal, const Body& body, int sends) {
  Event submitted;
  Event answered;
  const auto writer = repeat_on_thread("writer", sends, [&] {
    submitted.wait();
    journal.commit(body);
    answered.set();
  });
  time_lone_sends(sends, [&] {
    submitted.set();
    answered.wait();
  });
}

void send_through_server(Journal& journal, const Body& body, int sends) {
  const Connection connection = connect_on_loopback();
  Body received{};
  Event submitted;
  Event answered;
  const auto server_loop = repeat_on_thread("server", sends, [&] {
    connection.server.receive(received);
    submitted.set();
  });
  const auto writer = repeat_on_thread("writer", sends, [&] {
    submitted.wait();
    journal.commit(received);
    connection.server.send(Answer{});
  });
  const auto client_loop = repeat_on_thread("client", sends, [&] {
    Answer answer{};
    connection.client.receive(answer);
    answered.set();
  });
  time_lone_sends(sends, [&] {
    connection.client.send(body);
    answered.wait();
  });
}

void open_and_send(const std::string& way, const std::string& directory, int sends) {
  if (way != "node" && way != "host" && way != "tcp") throw std::invalid_argument("unknown way: " + way);
  std::filesystem::create_directories(directory);
  Journal journal(directory + "/bare-journal");
  Body body{};
  body.fill('x');
  if (way == "host") return send_through_writer(journal, body, sends);
  if (way == "tcp") return send_through_server(journal, body, sends);
  time_lone_sends(sends, [&] { journal.commit(body); });
}

}  // namespace

int main(int count, char** words) try {
  if (count != 4) {
    std::fputs("usage: bare_sends node|host|tcp DIRECTORY SENDS\n", stderr);
    return 2;
  }
  open_and_send(words[1], words[2], std::stoi(words[3]));
} catch (const std::exception& error) {
  std::fprintf(stderr, "bare_sends: %s\n", error.what());
  return 1;
}
