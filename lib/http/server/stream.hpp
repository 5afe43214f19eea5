#pragma once
// Non-blocking reads and writes on a socket, with or without TLS.

#include <openssl/ssl.h>

#include <cstddef>
#include <memory>
#include <span>
#include <string_view>

namespace peerq::http::server {

/// The result of one read or write.
struct Transfer {
  enum class Status { done, wait_readable, wait_writable, ended, not_tls };
  Status status = Status::done;
  /// Above 0 if `done`.
  std::size_t bytes = 0;
  /// If TLS has `ended`: the reason, in static storage.
  const char* tls_error = "the client has closed the connection";
};

/// Does not own the socket. The calling thread must have SIGPIPE blocked, because OpenSSL uses `write`.
class Stream {
 public:
  /// With a context, the first reads perform the TLS handshake.
  Stream(int socket, std::shared_ptr<SSL_CTX> tls) noexcept : socket_(socket), tls_(std::move(tls)) {}

  /// The buffer must hold a TLS record (16 KiB), so that unread data is always visible in the socket.
  /// After `not_tls` the stream continues unencrypted, so that the client can be told of its mistake.
  Transfer read(std::span<char> buffer);
  /// After a wait, the same bytes must be offered again.
  Transfer write(std::string_view bytes);
  /// Tells the client that nothing more follows. Later reads return raw bytes, to be discarded.
  void finish();

  bool is_encrypted() const noexcept { return session_ != nullptr; }
  /// Whether the client has begun a TLS handshake and has not finished it.
  bool is_in_handshake() const noexcept;

 private:
  /// Creates the TLS session once the first byte shows that the client wants one.
  Transfer start_session();
  Transfer tls_result(int result, std::size_t bytes) const;

  const int socket_;
  /// Set until the first byte has arrived.
  std::shared_ptr<SSL_CTX> tls_;
  std::unique_ptr<SSL, void (*)(SSL*)> session_{nullptr, SSL_free};
};

}  // namespace peerq::http::server
