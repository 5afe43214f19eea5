#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <mutex>
#include <system_error>

#include "stream.hpp"

namespace peerq::tcp {

namespace {

/// Whether the bytes start a TLS handshake or alert record.
bool is_tls_record(std::span<const std::byte> bytes) {
  return bytes.size() >= 2 && (bytes[0] == std::byte{0x16} || bytes[0] == std::byte{0x15}) &&
         bytes[1] == std::byte{0x03};
}

class PlainStream final : public Stream {
 public:
  explicit PlainStream(int socket) noexcept : socket_(socket) {}

  Step handshake() override { return {}; }
  port::PeerIdentity identity() const override { return {}; }

  Step read(std::span<std::byte> room) override {
    if (std::exchange(drained_, false)) return {Step::State::wants_read};
    const ssize_t count = ::recv(socket_, room.data(), room.size(), MSG_DONTWAIT);
    if (count == 0) return end();
    if (count < 0) return failed_call(errno, Step::State::wants_read);
    const auto size = static_cast<std::size_t>(count);
    drained_ = size < room.size();
    if (!std::exchange(begun_, true) && is_tls_record(room.first(size))) {
      // Reply with a plain frame header, so that the remote side can report the mismatch too.
      const auto answer = port::frame_head(0);
      ::send(socket_, answer.data(), answer.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
      return Step::fails({errc::frame_invalid, "the other side speaks TLS, but this is tcp://, not tls://"});
    }
    return {Step::State::done, size};
  }

  bool holds_input() const override { return false; }

  Step write(FrameQueue& queue) override {
    std::array<iovec, parts_max> parts;  // NOLINT: filled as far as it is used
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = queue.gather(parts);
    if (message.msg_iovlen == 0) return {};
    ssize_t count = 0;
    {
      const std::lock_guard lock(mutex_);
      if (shut_) return Step::fails(errc::closed);
      if (write_error_ != 0) return Step::fails(socket_error(write_error_));
      count = ::sendmsg(socket_, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
      if (count < 0) {
        const int error = errno;
        Step step = failed_call(error, Step::State::wants_write);
        if (step.state == Step::State::failed) write_error_ = error;
        return step;
      }
    }
    return {Step::State::done, queue.take(static_cast<std::size_t>(count))};
  }

  Step finish() override {
    ::shutdown(socket_, SHUT_WR);
    return {};
  }

  void shut() override {
    const std::lock_guard lock(mutex_);
    shut_ = true;
  }

 private:
  static constexpr std::size_t parts_max = 512;

  static Step failed_call(int error, Step::State wanted) {
    if (error == EAGAIN || error == EWOULDBLOCK || error == EINTR) return {wanted};
    return Step::fails(socket_error(error));
  }

  /// The kernel reports a connection error once: a read after a failed write sees a normal end of stream.
  Step end() {
    const std::lock_guard lock(mutex_);
    return write_error_ == 0 ? Step{Step::State::ended} : Step::fails(socket_error(write_error_));
  }

  const int socket_;
  bool begun_ = false;
  /// The last read emptied the socket, so the next one would only fail with EAGAIN.
  bool drained_ = false;
  /// Guards the fields below, and is held during a write.
  std::mutex mutex_;
  bool shut_ = false;
  int write_error_ = 0;
};

}  // namespace

std::unique_ptr<Stream> make_plain_stream(int socket) { return std::make_unique<PlainStream>(socket); }

Error socket_error(int error_number) {
  const errc code = error_number == ETIMEDOUT ? errc::timeout : errc::unreachable;
  return {code, std::generic_category().message(error_number)};
}

}  // namespace peerq::tcp
