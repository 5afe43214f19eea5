#include "http/server/connection.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <new>
#include <utility>

#include "http/server/addresses.hpp"
#include "os/exceptions.hpp"

namespace peerq::http::server {

namespace {

/// After an exception the request's responder is dropped, which answers the client.
void run_logging_exceptions(const SharedState& shared, auto&& work) {
  try {
    work();
  } catch (...) {
    os::log_exception(*shared.log, "an HTTP request");
  }
}

std::string_view code_of_unreadable_request(unsigned status) {
  return status == 413 || status == 431 ? "too_large" : "malformed";
}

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
  const os::OpenSslUse openssl;
  if (!openssl) return {Transfer::Status::ended};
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
  const os::OpenSslUse openssl;
  if (!openssl) return {Transfer::Status::ended};
  std::size_t count = 0;
  ERR_clear_error();
  const int result = SSL_write_ex(session_.get(), bytes.data(), bytes.size(), &count);
  return tls_result(result, count);
}

void Stream::finish() {
  if (session_) {
    if (const os::OpenSslUse openssl; openssl) {
      SSL_shutdown(session_.get());  // responses have a length, so nothing depends on this alert arriving
      ERR_clear_error();
    }
    session_.reset();
  }
  ::shutdown(socket_, SHUT_WR);
}

// `SSL_is_init_finished` would not do: it is false again after any fatal error.
bool Stream::is_in_handshake() const noexcept {
  if (session_ == nullptr) return false;
  const os::OpenSslUse openssl;
  char first = 0;
  return openssl && SSL_get_peer_finished(session_.get(), &first, 1) == 0;
}

Transfer Stream::start_session() {
  unsigned char first = 0;
  const Transfer peeked =
      socket_result(::recv(socket_, &first, 1, MSG_PEEK), Transfer::Status::wait_readable);
  if (peeked.status != Transfer::Status::done) return peeked;
  const std::shared_ptr<SSL_CTX> context = std::move(tls_);
  if (first != SSL3_RT_HANDSHAKE) return {Transfer::Status::not_tls};
  const os::OpenSslUse openssl;
  if (!openssl) return {Transfer::Status::ended};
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

/// Carries the response from any thread to the connection's. Sends status 500 if it is dropped unused.
class Connection::Responder {
 public:
  explicit Responder(std::shared_ptr<Connection> connection) noexcept : connection_(std::move(connection)) {}
  Responder(Responder&&) noexcept = default;
  ~Responder() {
    if (connection_ == nullptr) return;
    try {
      (*this)(refusal(500, "the request failed; see the server's log"));
    } catch (const std::bad_alloc&) {
      connection_->is_response_lost_ = true;
    }
  }

  void operator()(Response response) {
    PEERQ_ASSERT(connection_ != nullptr);
    connection_->loop_->post([connection = connection_, response = std::move(response)]() mutable {
      connection->is_answer_owed_ = false;
      connection->attempt([&] { connection->respond(std::move(response)); });
    });
    connection_.reset();
  }

 private:
  std::shared_ptr<Connection> connection_;
};

Connection::Connection(std::shared_ptr<IoLoop> loop, os::TcpSocket socket, std::shared_ptr<SSL_CTX> tls,
                       Admission admission)
    : loop_(std::move(loop)),
      admission_(std::move(admission)),
      socket_(std::move(socket)),
      close_on_fork_(socket_.native_handle()),
      stream_(socket_.native_handle(), std::move(tls)),
      reader_(loop_->shared().limits),
      shares_{{loop_->shared().buffered_bytes, loop_->shared().limits.buffered_bytes},
              {admission_.usage->request_bytes, loop_->shared().limits.address_bytes},
              {admission_.usage->response_bytes, loop_->shared().limits.address_bytes}} {}

/// After an exception the connection closes, at once or when its request has been answered.
void Connection::attempt(auto&& work) noexcept {
  try {
    work();
  } catch (...) {
    os::log_exception(*loop_->shared().log, "an HTTP connection");
    if (!is_answer_owed_) return close();
    has_client_left_ = true;
    stop_.request_stop();
  }
}

void Connection::start() {
  attempt([this] {
    loop_->add(shared_from_this());
    allow(client_timeout());  // the longer idle timeout is for clients that have made a request
    advance();
  });
}

void Connection::shut_down() {
  stop_.request_stop();
  if (state_ == State::idle || state_ == State::continuing) return close();
  if (state_ == State::reading)
    return attempt([this] { refuse("closing", refusal(503, "the server is closing")); });
  if (state_ == State::lingering) deadline_ = std::min(deadline_, SteadyClock::now() + short_timeout);
}

void Connection::expire(SteadyClock::time_point now) {
  if (is_response_lost_) return close();
  attempt([&] {
    advance();  // it may be this thread that is late, not the client
    if (deadline_ > now) return;
    if (stream_.is_in_handshake())
      record_refusal("tls_handshake", "the client did not finish it in time", "a TLS handshake");
    if (state_ == State::writing) record_refusal("too_slow", "the client did not read the response in time");
    if (state_ != State::reading) return close();
    refuse(
        "too_slow",
        refusal(408, fmt::format("the request arrived too slowly: its headers, and each {} KiB of its body, "
                                 "may take {} ms",
                                 progress_bytes >> 10, client_timeout().count())));
  });
}

void Connection::advance() {
  switch (state_) {
    case State::idle:
    case State::reading:
    case State::lingering: return receive();
    case State::handling: return watch_client();
    case State::continuing:
    case State::writing: return flush();
    case State::closed: return;
  }
}

void Connection::wait(Transfer::Status status) {
  const bool for_writing = status == Transfer::Status::wait_writable;
  if (std::exchange(for_writing ? awaits_writable_ : awaits_readable_, true)) return;
  socket_.async_wait(for_writing ? boost::asio::socket_base::wait_write : boost::asio::socket_base::wait_read,
                     [self = shared_from_this(), for_writing](const boost::system::error_code&) {
                       (for_writing ? self->awaits_writable_ : self->awaits_readable_) = false;
                       self->attempt([&self] { self->advance(); });
                     });
}

// Reads once per turn of the loop, so that a fast client cannot starve the others.
void Connection::receive() {
  const std::span<char> buffer = loop_->read_buffer();
  const Transfer got = stream_.read(buffer);
  if (got.status == Transfer::Status::ended) {
    if (stream_.is_in_handshake()) record_refusal("tls_handshake", got.tls_error, "a TLS handshake");
    return close();
  }
  if (got.status == Transfer::Status::not_tls)
    return refuse("not_tls", refusal(400, "this port needs https://"));
  if (got.status != Transfer::Status::done || state_ == State::lingering) return wait(got.status);
  parse({buffer.data(), got.bytes});
}

void Connection::parse(std::string_view bytes) {
  const bool had_headers = reader_.has_headers();
  const std::size_t parts_before = reader_.body_bytes() / progress_bytes;
  const RequestReader::Status status = reader_.read(bytes);
  if (status == RequestReader::Status::refused) {
    Response response = reader_.take_refusal();
    const std::string_view code = code_of_unreadable_request(response.status);
    return refuse(code, std::move(response));
  }
  if (admission_.is_surplus() && reader_.has_headers())
    return respond_early(refusal(503, admission_.surplus_cause));
  const bool is_complete = status == RequestReader::Status::complete;
  if (!admit_request(reader_.has_headers() && !had_headers, is_complete)) return;
  if (is_complete) return dispatch();
  track_upload();

  const bool has_begun = state_ == State::idle && reader_.buffered_bytes() > 0;
  if (has_begun) {
    state_ = State::reading;
    request_deadline_ = SteadyClock::now() + client_timeouts_per_request * client_timeout();
  }
  if (has_begun || reader_.has_headers() != had_headers ||
      reader_.body_bytes() / progress_bytes > parts_before)
    deadline_ = std::min(SteadyClock::now() + client_timeout(), request_deadline_);
  if (status == RequestReader::Status::expects_continue)
    return write(State::continuing, "HTTP/1.1 100 Continue\r\n\r\n");
  wait(Transfer::Status::wait_readable);
}

bool Connection::admit_request(bool has_new_headers, bool is_complete) {
  if (has_new_headers) {
    Request& head = reader_.head();
    head.encrypted = stream_.is_encrypted();
    head.client_address = admission_.client_address;
    head.from_loopback = admission_.from_loopback;
    Screening screening = is_complete ? Screening() : loop_->shared().handler->screen(head);
    body_bytes_max_ = screening.body_bytes_max;
    if (screening.refusal) {
      respond_early(std::move(*screening.refusal));
      return false;
    }
  }
  if (reader_.has_headers() && reader_.expected_body_bytes() > body_bytes_max_) {
    refuse("too_large", refusal(413, fmt::format("the request's body exceeds {} bytes", body_bytes_max_)));
    return false;
  }
  const std::string excess = account();
  if (!excess.empty()) refuse("memory_limit", refusal(503, excess));
  return excess.empty();
}

void Connection::dispatch() {
  forget_upload();
  const SharedState& shared = loop_->shared();
  output_.form = reader_.response_form();
  Request request = reader_.take_request();
  shares_.handled_bytes = shares_.of_server.bytes() - reader_.buffered_bytes();
  account();
  request.stop = stop_.get_token();
  request.post = [loop = loop_](Task task) {
    loop->post([&shared = loop->shared(), task = std::move(task)]() mutable {
      run_logging_exceptions(shared, task);
    });
  };
  state_ = State::handling;
  deadline_ = SteadyClock::time_point::max();
  is_answer_owed_ = true;
  Responder responder(shared_from_this());
  if (admission_.checks_host && !is_trusted_host(request.header("host"), shared.public_host)) {
    const std::string cause = "an insecure server is reached only by IP address, localhost or its public URL";
    record_refusal("forbidden", cause);
    return responder(refusal(403, cause));
  }
  run_logging_exceptions(shared, [&] { shared.handler->handle(std::move(request), std::move(responder)); });
  wait(Transfer::Status::wait_readable);
}

void Connection::watch_client() {
  if (has_client_left_) return;
  const std::span<char> buffer = loop_->read_buffer();
  const Transfer got = stream_.read(buffer);
  if (got.status == Transfer::Status::ended) {
    has_client_left_ = true;
    stop_.request_stop();
    return;
  }
  // A client that pipelines too much is told to close, and must send the unanswered requests again.
  if (got.bytes > 0 && output_.form.keep_alive) {
    reader_.keep({buffer.data(), got.bytes});
    if (reader_.buffered_bytes() > max_pipelined_bytes || !account().empty()) {
      reader_.clear();
      account();
      output_.form.keep_alive = false;
    }
  }
  wait(got.status);
}

void Connection::respond(Response response) {
  output_.undelivered = std::move(response.undelivered);
  // The client may have closed only its sending side, so a response that is safe to lose is still written.
  if (has_client_left_ && output_.undelivered) return close();
  if (stop_.stop_requested()) output_.form.keep_alive = false;
  shares_.handled_bytes = 0;
  const bool is_large = response.body.size() > large_response_bytes;
  if (const std::string excess = account(is_large ? response.body.size() : 0); !excess.empty()) {
    if (Task undelivered = std::exchange(output_.undelivered, {}))
      run_logging_exceptions(loop_->shared(), undelivered);
    return refuse("memory_limit", refusal(503, excess));
  }
  write(State::writing, response_text(response, output_.form));
}

void Connection::refuse(std::string_view code, Response response) {
  record_refusal(code, fmt::format("status {}: {}", response.status, response.body));
  respond_early(std::move(response));
}

void Connection::record_refusal(std::string_view code, std::string_view cause, std::string_view what) const {
  const SharedState& shared = loop_->shared();
  log_refusal(*shared.refusals, *shared.log,
              {.code = code, .what = what, .address = admission_.client_address, .cause = cause});
}

void Connection::respond_early(Response response) {
  output_.form = {.keep_alive = false, .omit_body = reader_.response_form().omit_body};
  reader_.clear();
  account();
  forget_upload();
  respond(std::move(response));
}

void Connection::write(State state, std::string text) {
  state_ = state;
  output_.text = std::move(text);
  output_.written = 0;
  allow(client_timeout());
  flush();
}

void Connection::flush() {
  while (output_.written < output_.text.size()) {
    const Transfer sent = stream_.write(std::string_view(output_.text).substr(output_.written));
    if (sent.status == Transfer::Status::ended) return close();
    if (sent.status != Transfer::Status::done) {
      // A large response is counted already. A small one counts only now that its client makes it wait.
      const bool is_counted = shares_.of_address_responses.bytes() > 0;
      const std::string excess = is_counted ? std::string() : account(output_.text.size());
      if (excess.empty()) return wait(sent.status);
      record_refusal("memory_limit", excess);
      return close();
    }
    const std::size_t parts_before = output_.written / progress_bytes;
    output_.written += sent.bytes;
    if (output_.written / progress_bytes > parts_before && !loop_->is_stopping()) allow(client_timeout());
  }
  after_write();
}

void Connection::after_write() {
  std::string().swap(output_.text);
  output_.undelivered = {};
  if (state_ == State::continuing) {
    state_ = State::reading;
  } else if (output_.form.keep_alive && !loop_->is_stopping()) {
    state_ = State::idle;
    allow(loop_->shared().idle_timeout);
    return parse({});  // the next request may have arrived already
  } else {
    state_ = State::lingering;
    reader_.clear();
    account();
    stream_.finish();
    allow(loop_->is_stopping() ? std::min(client_timeout(), short_timeout) : client_timeout());
  }
  wait(Transfer::Status::wait_readable);
}

void Connection::close() {
  if (std::exchange(state_, State::closed) == State::closed) return;
  deadline_ = SteadyClock::time_point::max();
  reader_.clear();
  shares_.handled_bytes = 0;
  account();
  forget_upload();
  --admission_.usage->connections;
  --(admission_.is_surplus() ? loop_->shared().surplus_connections : loop_->shared().connections);
  close_on_fork_ = {};
  boost::system::error_code ignored;
  socket_.close(ignored);
  if (Task undelivered = std::move(output_.undelivered)) run_logging_exceptions(loop_->shared(), undelivered);
  loop_->remove(shared_from_this());
}

void Connection::track_upload() {
  const std::size_t bytes = reader_.buffered_bytes();
  if (bytes <= uncounted_bytes && shares_.upload == 0) return;
  UploadTable& uploads = loop_->shared().uploads;
  if (shares_.upload == 0) {
    // The loop keeps this connection until `close`, which removes the upload.
    shares_.upload = uploads.add(*admission_.usage, [this](UploadTable::Ticket ticket) {
      loop_->post([self = shared_from_this(), ticket] { self->evict_upload(ticket); });
    });
  }
  uploads.set_bytes(*admission_.usage, shares_.upload, bytes - std::min(bytes, uncounted_bytes));
}

void Connection::forget_upload() {
  if (shares_.upload != 0)
    loop_->shared().uploads.remove(*admission_.usage, std::exchange(shares_.upload, 0));
}

void Connection::evict_upload(UploadTable::Ticket ticket) {
  if (shares_.upload != ticket) return;
  attempt([this] {
    if (state_ == State::continuing) return close();
    refuse(
        "memory_limit",
        refusal(503,
                "the server's buffers are full, and this address has the most bytes in unfinished requests"));
  });
}

std::string Connection::account(std::size_t response_bytes) {
  const std::size_t input_bytes = reader_.buffered_bytes();
  const bool request_fits = shares_.of_address_requests.set(input_bytes);
  const bool response_fits = shares_.of_address_responses.set(response_bytes);
  const bool all_fits = shares_.of_server.set(input_bytes + shares_.handled_bytes + response_bytes);
  SharedState& shared = loop_->shared();
  const SizeLimits& limits = shared.limits;
  if (!request_fits)
    return fmt::format("the unfinished requests from this address exceed {} bytes", limits.address_bytes);
  if (!response_fits)
    return fmt::format("the responses that this address has not read yet exceed {} bytes",
                       limits.address_bytes);
  if (!all_fits && !shared.uploads.make_room(*admission_.usage, shared.buffered_bytes, limits.buffered_bytes))
    return fmt::format("the server's pending requests and responses exceed {} bytes", limits.buffered_bytes);
  return {};
}

std::chrono::milliseconds Connection::client_timeout() const noexcept {
  const std::chrono::milliseconds usual = loop_->shared().client_timeout;
  return admission_.is_surplus() ? std::min(usual, short_timeout) : usual;
}

}  // namespace peerq::http::server
