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

  IoResult handshake() override { return {}; }
  port::PeerIdentity identity() const override { return {}; }

  IoResult read(std::span<std::byte> buffer) override {
    if (std::exchange(drained_, false)) return {IoResult::State::wants_read};
    const ssize_t count = ::recv(socket_, buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (count == 0) return end();
    if (count < 0) return failed_call(errno, IoResult::State::wants_read);
    const auto size = static_cast<std::size_t>(count);
    drained_ = size < buffer.size();
    if (!std::exchange(has_read_, true) && is_tls_record(buffer.first(size))) {
      // Reply with a plain frame header, so that the remote side can report the mismatch too.
      const auto answer = port::frame_head(0);
      ::send(socket_, answer.data(), answer.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
      return IoResult::failure(
          {errc::frame_invalid, "the other side speaks TLS, but this is tcp://, not tls://"});
    }
    return {IoResult::State::done, size};
  }

  bool has_buffered_input() const override { return false; }

  IoResult write(FrameQueue& queue) override {
    std::array<iovec, parts_max> parts;  // NOLINT: filled as far as it is used
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = queue.gather(parts);
    if (message.msg_iovlen == 0) return {};
    ssize_t count = 0;
    {
      const std::lock_guard lock(mutex_);
      if (is_stopped_) return IoResult::failure(errc::closed);
      if (write_error_ != 0) return IoResult::failure(socket_error(write_error_));
      count = ::sendmsg(socket_, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
      if (count < 0) {
        const int error = errno;
        IoResult step = failed_call(error, IoResult::State::wants_write);
        if (step.state == IoResult::State::failed) write_error_ = error;
        return step;
      }
    }
    return {IoResult::State::done, queue.take(static_cast<std::size_t>(count))};
  }

  IoResult finish() override {
    ::shutdown(socket_, SHUT_WR);
    return {};
  }

  void stop_writes() override {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
  }

 private:
  static constexpr std::size_t parts_max = 512;

  static IoResult failed_call(int error, IoResult::State wanted) {
    if (error == EAGAIN || error == EWOULDBLOCK || error == EINTR) return {wanted};
    return IoResult::failure(socket_error(error));
  }

  /// The kernel reports a connection error once: a read after a failed write sees a normal end of stream.
  IoResult end() {
    const std::lock_guard lock(mutex_);
    return write_error_ == 0 ? IoResult{IoResult::State::ended}
                             : IoResult::failure(socket_error(write_error_));
  }

  const int socket_;
  bool has_read_ = false;
  /// The last read emptied the socket, so the next one would only fail with EAGAIN.
  bool drained_ = false;
  /// Guards the fields below, and is held during a write.
  std::mutex mutex_;
  bool is_stopped_ = false;
  int write_error_ = 0;
};

}  // namespace

std::unique_ptr<Stream> make_plain_stream(int socket) { return std::make_unique<PlainStream>(socket); }

Error socket_error(int error_number) {
  const errc code = error_number == ETIMEDOUT ? errc::timeout : errc::unreachable;
  return {code, std::generic_category().message(error_number)};
}

}  // namespace peerq::tcp
