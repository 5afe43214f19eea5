#include "http/server/stream.hpp"

#include <openssl/err.h>
#include <sys/socket.h>

#include <cerrno>

namespace peerq::http::server {

namespace {

Transfer socket_result(ssize_t count, Transfer::Status wait) {
  if (count > 0) return {Transfer::Status::done, static_cast<std::size_t>(count)};
  return {count < 0 && (errno == EAGAIN || errno == EINTR) ? wait : Transfer::Status::ended};
}

}  // namespace

Transfer Stream::read(std::span<char> buffer) {
  if (tls_) {
    if (const Transfer started = start_session(); started.status != Transfer::Status::done) return started;
  }
  if (!session_)
    return socket_result(::recv(socket_, buffer.data(), buffer.size(), 0), Transfer::Status::wait_readable);
  std::size_t count = 0;
  ERR_clear_error();  // an error that a handler left on this thread would be taken for the session's
  const int result = SSL_read_ex(session_.get(), buffer.data(), buffer.size(), &count);
  return tls_result(result, count);
}

Transfer Stream::write(std::string_view bytes) {
  if (tls_) return {Transfer::Status::ended};
  if (!session_)
    return socket_result(::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL),
                         Transfer::Status::wait_writable);
  std::size_t count = 0;
  ERR_clear_error();
  const int result = SSL_write_ex(session_.get(), bytes.data(), bytes.size(), &count);
  return tls_result(result, count);
}

void Stream::finish() {
  if (session_) {
    SSL_shutdown(session_.get());  // responses have a length, so nothing depends on this alert arriving
    ERR_clear_error();
    session_.reset();
  }
  ::shutdown(socket_, SHUT_WR);
}

// `SSL_is_init_finished` would not do: it is false again after any fatal error.
bool Stream::is_in_handshake() const noexcept {
  char first = 0;
  return session_ != nullptr && SSL_get_peer_finished(session_.get(), &first, 1) == 0;
}

Transfer Stream::start_session() {
  unsigned char first = 0;
  const Transfer peeked =
      socket_result(::recv(socket_, &first, 1, MSG_PEEK), Transfer::Status::wait_readable);
  if (peeked.status != Transfer::Status::done) return peeked;
  const std::shared_ptr<SSL_CTX> context = std::move(tls_);
  if (first != SSL3_RT_HANDSHAKE) return {Transfer::Status::not_tls};
  session_.reset(SSL_new(context.get()));
  if (!session_ || SSL_set_fd(session_.get(), socket_) != 1) {
    ERR_clear_error();
    return {Transfer::Status::ended};
  }
  SSL_set_accept_state(session_.get());
  return peeked;
}

Transfer Stream::tls_result(int result, std::size_t bytes) const {
  if (result == 1) return {Transfer::Status::done, bytes};
  switch (SSL_get_error(session_.get(), result)) {
    case SSL_ERROR_WANT_READ: return {Transfer::Status::wait_readable};
    case SSL_ERROR_WANT_WRITE: return {Transfer::Status::wait_writable};
    default: break;
  }
  Transfer end{Transfer::Status::ended};
  if (const long verdict = SSL_get_verify_result(session_.get()); verdict != X509_V_OK) {
    end.tls_error = X509_verify_cert_error_string(verdict);
  } else if (const char* const reason = ERR_reason_error_string(ERR_peek_error())) {
    end.tls_error = reason;
  }
  ERR_clear_error();
  return end;
}

}  // namespace peerq::http::server
