#include "benchmarks/baselines/socket.hpp"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstring>
#include <utility>
#include <vector>

#include "benchmarks/baselines/ends.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

void require(bool worked, const char* what) {
  if (!worked) throw CannotMeasure(fmt::format("{}: {}", what, std::strerror(errno)));
}

BareSocket::BareSocket(int number) : Descriptor(number) {
  require(number >= 0, "bare descriptor");
  const int on = 1;
  const timeval time{.tv_sec = silence_max.count(), .tv_usec = 0};
  ::setsockopt(number, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  ::setsockopt(number, SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time);
  ::setsockopt(number, SOL_SOCKET, SO_SNDTIMEO, &time, sizeof time);
}

namespace {

int new_socket() { return ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0); }

sockaddr_in loopback(std::uint16_t port) {
  sockaddr_in out{};
  out.sin_family = AF_INET;
  out.sin_addr.s_addr = ::htonl(INADDR_LOOPBACK);
  out.sin_port = ::htons(port);
  return out;
}

}  // namespace

LoopbackListener::LoopbackListener() : socket_(new_socket()) {
  sockaddr_in address = loopback(0);
  socklen_t size = sizeof address;
  require(::bind(socket_.number(), reinterpret_cast<const sockaddr*>(&address), size) == 0 &&
              ::listen(socket_.number(), 1) == 0 &&
              ::getsockname(socket_.number(), reinterpret_cast<sockaddr*>(&address), &size) == 0,
          "bare listener");
  port_ = ::ntohs(address.sin_port);
}

int LoopbackListener::accept() const {
  const int socket = ::accept4(socket_.number(), nullptr, nullptr, SOCK_CLOEXEC);
  require(socket >= 0, "no client connected");
  return socket;
}

int dial_loopback(std::uint16_t port) {
  const int socket = new_socket();
  const sockaddr_in to = loopback(port);
  require(::connect(socket, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0, "bare dial");
  return socket;
}

namespace {

/// So much goes to the system at once, and is taken from it.
constexpr std::size_t system_call_bytes = 256 * 1024;
constexpr std::size_t record_bytes = 16 * 1024;

class SocketEnd final : public End {
 public:
  explicit SocketEnd(int descriptor) : socket_(descriptor), room_(system_call_bytes) {}

  void send(const SharedBytes& frame, std::uint64_t times) override {
    std::array<iovec, system_call_bytes / 1024> parts;  // NOLINT: filled as far as it is used
    const std::size_t at_once = std::clamp<std::size_t>(system_call_bytes / frame.size(), 1, parts.size());
    while (times > 0) {
      const std::size_t count = std::min<std::uint64_t>(times, at_once);
      std::fill_n(parts.begin(), count, iovec{const_cast<std::byte*>(frame.bytes().data()), frame.size()});
      msghdr message{};
      message.msg_iov = parts.data();
      message.msg_iovlen = count;
      const ssize_t sent = ::sendmsg(socket_.number(), &message, MSG_NOSIGNAL);
      require(sent == static_cast<ssize_t>(count * frame.size()), "bare send");
      times -= count;
    }
  }
  void receive(std::size_t frame_bytes, std::uint64_t frames) override {
    for (std::uint64_t left = frame_bytes * frames; left > 0;) {
      const ssize_t count =
          ::recv(socket_.number(), room_.data(), std::min<std::uint64_t>(left, room_.size()), 0);
      require(count > 0, "bare receive");
      left -= static_cast<std::uint64_t>(count);
    }
  }

 private:
  BareSocket socket_;
  std::vector<std::byte> room_;
};

using TlsContext = std::shared_ptr<SSL_CTX>;

/// As the module sets it up, so that only what is around OpenSSL is compared.
TlsContext make_context(const BareCertificate& certificate) {
  TlsContext context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX_set_min_proto_version(context.get(), TLS1_3_VERSION);
  SSL_CTX_set_num_tickets(context.get(), 0);
  SSL_CTX_set_read_ahead(context.get(), 1);
  SSL_CTX_set_default_read_buffer_len(context.get(), std::size_t{64} * 1024);
  if (certificate.certificate_file.empty()) return context;
  require(SSL_CTX_use_certificate_file(context.get(), certificate.certificate_file.c_str(),
                                       SSL_FILETYPE_PEM) == 1 &&
              SSL_CTX_use_PrivateKey_file(context.get(), certificate.key_file.c_str(), SSL_FILETYPE_PEM) == 1,
          "bare certificate");
  return context;
}

class TlsEnd final : public End {
 public:
  /// `shake` is SSL_accept or SSL_connect.
  TlsEnd(int descriptor, TlsContext context, int (*shake)(SSL*))
      : socket_(descriptor),
        context_(std::move(context)),
        ssl_(SSL_new(context_.get()), SSL_free),
        room_(record_bytes) {
    std::signal(SIGPIPE, SIG_IGN);  // OpenSSL writes to sockets as to files
    SSL_set_fd(ssl_.get(), socket_.number());
    require(shake(ssl_.get()) == 1, "bare TLS handshake");
  }

  /// Every record but the last is full.
  void send(const SharedBytes& frame, std::uint64_t times) override {
    std::size_t filled = 0;
    for (std::uint64_t i = 0; i < times; ++i) {
      for (Bytes rest = frame.bytes(); !rest.empty();) {
        const std::size_t count = std::min(rest.size(), room_.size() - filled);
        std::memcpy(room_.data() + filled, rest.data(), count);
        filled += count;
        rest = rest.subspan(count);
        if (filled == room_.size()) write(std::exchange(filled, 0));
      }
    }
    if (filled != 0) write(filled);
  }
  void receive(std::size_t frame_bytes, std::uint64_t frames) override {
    for (std::uint64_t left = frame_bytes * frames; left > 0;) {
      std::size_t count = 0;
      const std::size_t wanted = std::min<std::uint64_t>(left, room_.size());
      require(SSL_read_ex(ssl_.get(), room_.data(), wanted, &count) == 1, "bare TLS receive");
      left -= count;
    }
  }

 private:
  void write(std::size_t size) {
    std::size_t count = 0;
    require(SSL_write_ex(ssl_.get(), room_.data(), size, &count) == 1, "bare TLS send");
  }

  BareSocket socket_;
  TlsContext context_;
  std::unique_ptr<SSL, void (*)(SSL*)> ssl_;
  std::vector<std::byte> room_;
};

class SocketListener final : public BareListener {
 public:
  explicit SocketListener(const BareCertificate& certificate) {
    if (!certificate.certificate_file.empty()) context_ = make_context(certificate);
  }

  std::string address() const override {
    return fmt::format("{}:{}", context_ ? "tls" : "tcp", listener_.port());
  }
  std::unique_ptr<End> accept() override {
    const int descriptor = listener_.accept();
    if (context_) return std::make_unique<TlsEnd>(descriptor, context_, SSL_accept);
    return std::make_unique<SocketEnd>(descriptor);
  }

 private:
  LoopbackListener listener_;
  TlsContext context_;
};

}  // namespace

std::unique_ptr<BareListener> listen_with_socket(const BareCertificate& certificate) {
  return std::make_unique<SocketListener>(certificate);
}

std::unique_ptr<End> dial_socket(const std::string& address) {
  const int descriptor = dial_loopback(static_cast<std::uint16_t>(std::stoi(address.substr(4))));
  if (address.starts_with("tls")) return std::make_unique<TlsEnd>(descriptor, make_context({}), SSL_connect);
  return std::make_unique<SocketEnd>(descriptor);
}

}  // namespace peerq::bench
