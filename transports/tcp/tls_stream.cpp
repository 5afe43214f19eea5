#include "tls_stream.hpp"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <mutex>
#include <new>
#include <utility>
#include <vector>

#include "peerq/base/assert.hpp"

namespace peerq::tcp {

namespace {

std::string string_of(const ASN1_STRING* value) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
          static_cast<std::size_t>(ASN1_STRING_length(value))};
}

/// Names must be printable, because they are compared and logged.
bool is_printable(const std::string& name) {
  return std::all_of(name.begin(), name.end(), [](char c) { return c > ' ' && c < 0x7f; });
}

/// Returns the DNS name or IP address in an alternative name, or an empty string for other types.
std::string host_in(const GENERAL_NAME& name) {
  if (name.type == GEN_DNS) return string_of(name.d.dNSName);
  if (name.type != GEN_IPADD) return {};
  const unsigned char* const bytes = ASN1_STRING_get0_data(name.d.iPAddress);
  const int size = ASN1_STRING_length(name.d.iPAddress);
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (size == 4) ::inet_ntop(AF_INET, bytes, text.data(), text.size());
  if (size == 16) ::inet_ntop(AF_INET6, bytes, text.data(), text.size());
  return text.data();
}

std::string common_name_in(const X509* certificate) {
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  unsigned char* text = nullptr;
  const int size =
      at < 0 ? -1 : ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  std::string name;
  if (size > 0) name.assign(reinterpret_cast<const char*>(text), static_cast<std::size_t>(size));
  OPENSSL_free(text);
  return name;
}

/// Copies the certificate's names to `identity`. The main name is the first DNS alternative name, or else the
/// common name. It stays empty if that name is not printable.
void read_names(const X509* certificate, port::PeerIdentity& identity) {
  std::string name;
  auto* const alternatives =
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; i < sk_GENERAL_NAME_num(alternatives); ++i) {
    const GENERAL_NAME* const alternative = sk_GENERAL_NAME_value(alternatives, i);
    std::string host = host_in(*alternative);
    if (name.empty() && alternative->type == GEN_DNS) name = host;
    if (!host.empty()) identity.certificate_hosts.push_back(std::move(host));
    if (alternative->type != GEN_URI) continue;
    std::string uri = string_of(alternative->d.uniformResourceIdentifier);
    if (is_printable(uri)) identity.certificate_uris.push_back(std::move(uri));
  }
  GENERAL_NAMES_free(alternatives);
  if (name.empty()) name = common_name_in(certificate);
  if (is_printable(name)) identity.certificate_name = std::move(name);
}

/// Readers and writers of one stream share OpenSSL's state, so there is one lock for both.
class TlsStream final : public Stream {
 public:
  TlsStream(int socket, SslPointer ssl) : socket_(socket), ssl_(std::move(ssl)) {
    method_.reset(BIO_meth_new(BIO_TYPE_SOURCE_SINK, "socket of peerq"));
    if (!method_) throw std::bad_alloc();
    BIO_meth_set_read_ex(method_.get(), [](BIO* bio, char* data, std::size_t size, std::size_t* count) {
      return stream_of(bio).receive(bio, data, size, *count);
    });
    BIO_meth_set_write_ex(method_.get(),
                          [](BIO* bio, const char* data, std::size_t size, std::size_t* count) {
                            stream_of(bio).send(std::as_bytes(std::span(data, size)));
                            *count = size;
                            return 1;
                          });
    BIO_meth_set_ctrl(method_.get(), [](BIO* bio, int command, long, void*) -> long {
      if (command == BIO_CTRL_EOF) return stream_of(bio).ended_ ? 1 : 0;
      return command == BIO_CTRL_FLUSH ? 1 : 0;
    });
    BIO* const bio = BIO_new(method_.get());
    if (bio == nullptr) throw std::bad_alloc();
    BIO_set_data(bio, this);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl_.get(), bio, bio);
    // OpenSSL keeps reading until it gets application data or the stream ends. Stop an endless series of
    // control messages by marking the stream as ended.
    SSL_set_msg_callback_arg(ssl_.get(), this);
    SSL_set_msg_callback(
        ssl_.get(), [](int is_sent, int, int type, const void*, std::size_t, SSL* own, void* self) {
          if (is_sent != 0 || type != SSL3_RT_HANDSHAKE) return;
          if (++static_cast<TlsStream*>(self)->control_messages_count_ > control_messages_max)
            SSL_set_shutdown(own, SSL_RECEIVED_SHUTDOWN);
        });
  }

  bool has_costly_handshake() const noexcept override { return true; }

  IoResult handshake() override {
    const std::lock_guard lock(mutex_);
    if (is_stopped_) return IoResult::failure(errc::closed);
    const os::OpenSslUse openssl;
    if (!openssl) return IoResult::failure(errc::closed);
    ERR_clear_error();
    const int result = SSL_do_handshake(ssl_.get());
    if (!flush()) return {IoResult::State::wants_write};
    if (result == 1) return {};
    IoResult step = result_of(result);
    // OpenSSL sends no alert to a client that does not use TLS at all.
    if (step.state == IoResult::State::failed && SSL_get_state(ssl_.get()) == TLS_ST_BEFORE)
      send_now(tls_required_alert);
    return step;
  }

  port::PeerIdentity identity() const override {
    const std::lock_guard lock(mutex_);
    const os::OpenSslUse openssl;
    if (!openssl) return {};
    // If there is a certificate, the handshake has verified it.
    port::PeerIdentity identity = identity_of(SSL_get0_peer_certificate(ssl_.get()));
    constexpr std::string_view label = "EXPORTER-peerq";
    auto& binding = identity.channel_binding.emplace();
    if (SSL_export_keying_material(ssl_.get(), reinterpret_cast<unsigned char*>(binding.data()),
                                   binding.size(), label.data(), label.size(), nullptr, 0, 0) != 1)
      identity.channel_binding.reset();
    return identity;
  }

  IoResult read(std::span<std::byte> buffer) override {
    const std::lock_guard lock(mutex_);
    const os::OpenSslUse openssl;
    if (!openssl) return IoResult::failure(errc::closed);
    ERR_clear_error();
    std::size_t count = 0;
    const int result = SSL_read_ex(ssl_.get(), buffer.data(), buffer.size(), &count);
    if (control_messages_count_ > control_messages_max)
      return IoResult::failure(
          {errc::frame_invalid, "the other side keeps sending TLS control messages and no data"});
    if (unsent_.size() > unsent_bytes_max)
      return IoResult::failure(
          {errc::slow_consumer, "the other side requests TLS key updates but does not read the responses"});
    if (result != 1) return result_of(result);
    control_messages_count_ = 0;
    return {IoResult::State::done, count};
  }

  bool has_buffered_input() const override {
    const std::lock_guard lock(mutex_);
    const os::OpenSslUse openssl;
    return openssl && SSL_has_pending(ssl_.get()) == 1;
  }

  IoResult write(FrameQueue& queue) override {
    std::size_t released = 0;
    for (int i = 0;; ++i) {
      std::size_t count = 0;
      {
        // Locked once per record, so that the reader is not starved.
        const std::lock_guard lock(mutex_);
        if (is_stopped_) return IoResult::failure(errc::closed);
        if (!flush()) return {IoResult::State::wants_write, released};
        if (send_error_ != 0) return IoResult::failure(socket_error(send_error_));
        if (queue.empty() || i == records_max) return {IoResult::State::done, released};
        const os::OpenSslUse openssl;
        if (!openssl) return IoResult::failure(errc::closed);
        count = encrypt(queue);
        if (count == 0) return IoResult::failure(tls_error(ssl_.get(), SSL_ERROR_SSL));
      }
      released += queue.take(count);
    }
  }

  IoResult finish() override {
    const std::lock_guard lock(mutex_);
    const os::OpenSslUse openssl;
    if (!openssl) return IoResult::failure(errc::closed);
    if ((SSL_get_shutdown(ssl_.get()) & SSL_SENT_SHUTDOWN) == 0) SSL_shutdown(ssl_.get());
    if (!flush()) return {IoResult::State::wants_write};
    ::shutdown(socket_, SHUT_WR);
    return {};
  }

  void stop_writes() override {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
  }

 private:
  static constexpr std::size_t record_size = SSL3_RT_MAX_PLAIN_LENGTH;
  /// The limit for one call of `write`.
  static constexpr int records_max = 16;
  /// AES-GCM is safe for 2^24.5 records per key (RFC 8446, 5.5).
  static constexpr std::uint64_t records_per_key = std::uint64_t{1} << 23;
  /// The limit for consecutive control messages. A handshake needs fewer, and key updates are rare.
  static constexpr int control_messages_max = 16;
  /// Enough for one record and the replies to key updates.
  static constexpr std::size_t unsent_bytes_max = record_size + std::size_t{64} * 1024;

  /// An unencrypted alert, from which a remote `PlainStream` detects that this side uses TLS.
  static constexpr auto tls_required_alert =
      std::to_array<std::byte>({std::byte{SSL3_RT_ALERT}, std::byte{3}, std::byte{3}, std::byte{0},
                                std::byte{2}, std::byte{SSL3_AL_FATAL}, std::byte{TLS1_AD_PROTOCOL_VERSION}});

  static TlsStream& stream_of(BIO* bio) noexcept { return *static_cast<TlsStream*>(BIO_get_data(bio)); }

  int receive(BIO* bio, char* data, std::size_t size, std::size_t& count) noexcept {
    BIO_clear_retry_flags(bio);
    if (std::exchange(is_drained_, false)) {
      BIO_set_retry_read(bio);
      return 0;
    }
    const ssize_t received = ::recv(socket_, data, size, MSG_DONTWAIT);
    ended_ = received == 0;
    if (received > 0) {
      count = static_cast<std::size_t>(received);
      // Not during the handshake, where each further step has to queue for the handshake thread.
      is_drained_ = count < size && SSL_is_init_finished(ssl_.get()) == 1;
      return 1;
    }
    if (received < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) BIO_set_retry_read(bio);
    return 0;
  }

  /// Never blocks or reports a failure to OpenSSL. Bytes that the socket does not accept are kept for
  /// `flush`.
  void send(Bytes bytes) {
    if (unsent_.empty()) bytes = bytes.subspan(send_now(bytes));
    unsent_.insert(unsent_.end(), bytes.begin(), bytes.end());
  }

  /// Returns the number of bytes consumed. After an error, all bytes are discarded.
  std::size_t send_now(Bytes bytes) noexcept {
    if (send_error_ != 0) return bytes.size();
    const ssize_t count = ::send(socket_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count >= 0) return static_cast<std::size_t>(count);
    if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR) return 0;
    send_error_ = errno;
    return bytes.size();
  }

  bool flush() noexcept {
    if (unsent_.empty()) return true;
    const std::size_t count = send_now(unsent_);
    unsent_.erase(unsent_.begin(), unsent_.begin() + static_cast<std::ptrdiff_t>(count));
    if (unsent_.empty()) unsent_.shrink_to_fit();
    return unsent_.empty();
  }

  /// Sends the next record, joining several buffers if the first does not fill it. Returns the size of its
  /// plaintext, or 0 on failure.
  std::size_t encrypt(const FrameQueue& queue) {
    PEERQ_ASSERT(!is_stopped_);     // the socket may be closed by then
    PEERQ_ASSERT(unsent_.empty());  // at most one data record waits
    std::array<iovec, 64> parts;    // NOLINT: filled as far as it is used
    const std::size_t parts_count = queue.gather(parts);
    std::array<std::byte, record_size> gathered;  // NOLINT
    const void* data = parts[0].iov_base;
    std::size_t size = std::min(parts[0].iov_len, record_size);
    if (size < record_size && parts_count > 1) {
      size = 0;
      for (std::size_t i = 0; i != parts_count && size != record_size; ++i) {
        const std::size_t more = std::min(parts[i].iov_len, record_size - size);
        std::memcpy(gathered.data() + size, parts[i].iov_base, more);
        size += more;
      }
      data = gathered.data();
    }
    ERR_clear_error();
    if (++records_count_ % records_per_key == 0) SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED);
    std::size_t count = 0;
    return SSL_write_ex(ssl_.get(), data, size, &count) == 1 ? count : 0;
  }

  IoResult result_of(int result) {
    switch (const int error = SSL_get_error(ssl_.get(), result)) {
      case SSL_ERROR_WANT_READ: return {IoResult::State::wants_read};
      case SSL_ERROR_WANT_WRITE: return {IoResult::State::wants_write};
      case SSL_ERROR_ZERO_RETURN: return {IoResult::State::ended};
      default: return IoResult::failure(tls_error(ssl_.get(), error));
    }
  }

  const int socket_;
  /// Guards the fields below.
  mutable std::mutex mutex_;
  // Used by the BIO that `ssl_` owns, so destroyed after it.
  std::unique_ptr<BIO_METHOD, os::OpenSslDeleter<BIO_meth_free>> method_;
  SslPointer ssl_;
  /// Encrypted bytes that the socket has not accepted: at most one data record, and control messages.
  std::vector<std::byte> unsent_;
  std::uint64_t records_count_ = 0;
  /// The number of control messages since the last application data.
  int control_messages_count_ = 0;
  int send_error_ = 0;
  /// The last read emptied the socket, so the next one would only fail with EAGAIN.
  bool is_drained_ = false;
  bool ended_ = false;
  bool is_stopped_ = false;
};

}  // namespace

port::PeerIdentity identity_of(const X509* certificate) {
  port::PeerIdentity identity;
  identity.is_private = true;
  if (certificate != nullptr) read_names(certificate, identity);
  return identity;
}

std::unique_ptr<Stream> make_tls_stream(int socket, SslPointer ssl) {
  return std::make_unique<TlsStream>(socket, std::move(ssl));
}

}  // namespace peerq::tcp
