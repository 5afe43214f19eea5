#pragma once
// One client connection: reads a request, passes it to the handler, writes the response, and repeats.

#include <openssl/ssl.h>

#include <atomic>
#include <cstddef>
#include <memory>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>

#include "http/server/io_loop.hpp"
#include "http/server/request_reader.hpp"
#include "os/close_on_fork.hpp"
#include "os/net/sockets.hpp"
#include "os/net/tls_exit.hpp"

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

/// Non-blocking reads and writes on a socket, with or without TLS.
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
  std::unique_ptr<SSL, os::OpenSslDeleter<SSL_free>> session_;
};

/// What the listener has found out and decided about a connection.
struct Admission {
  std::string client_address;
  std::shared_ptr<AddressUsage> usage;
  bool from_loopback = false;
  /// Requests must pass `is_trusted_host`.
  bool checks_host = false;
  /// If not empty, the connection is beyond a limit, and is open only to be told so.
  std::string surplus_cause;

  bool is_surplus() const noexcept { return !surplus_cause.empty(); }
};

/// **Thread** its loop's. Callers hold a reference, because any call may remove the loop's.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  Connection(std::shared_ptr<IoLoop> loop, os::TcpSocket socket, std::shared_ptr<SSL_CTX> tls,
             Admission admission);

  void start();
  /// Ends the connection as soon as the request that is being handled, if any, has been answered.
  void shut_down();
  SteadyClock::time_point deadline() const noexcept {
    return is_response_lost_ ? SteadyClock::time_point() : deadline_;
  }
  /// Called when the deadline has passed.
  void expire(SteadyClock::time_point now);

 private:
  enum class State {
    /// No byte of the next request has arrived.
    idle,
    reading,
    /// Writing `100 Continue`.
    continuing,
    handling,
    writing,
    /// Discards input until the client closes. Closing with unread input would reset the connection, and the
    /// client might never see the response.
    lingering,
    closed
  };
  class Responder;

  struct Output {
    std::string text;
    std::size_t written = 0;
    ResponseForm form;
    Task undelivered;
  };

  struct Shares {
    ByteShare of_server;
    ByteShare of_address_requests;
    ByteShare of_address_responses;
    /// The size of the request that the handler has. It counts only for the server.
    std::size_t handled_bytes = 0;
    /// 0 unless the request that is being read is in the `UploadTable`.
    UploadTable::Ticket upload = 0;
  };

  void attempt(auto&& work) noexcept;
  /// Does the I/O that the state calls for, and arranges to be called again.
  void advance();
  void wait(Transfer::Status status);
  void receive();
  void parse(std::string_view bytes);
  /// Lets the handler check the headers, and applies the limits. Returns false if it has refused the request.
  bool admit_request(bool has_new_headers, bool is_complete);
  void dispatch();
  void watch_client();
  void respond(Response response);
  /// Responds without reading the rest of the request, and ends the connection.
  void respond_early(Response response);
  /// As `respond_early`, and records the refusal.
  void refuse(std::string_view code, Response response);
  void record_refusal(std::string_view code, std::string_view cause,
                      std::string_view what = "a request") const;
  void write(State state, std::string text);
  void flush();
  void after_write();
  void close();

  /// Keeps the request that is being read in the server's `UploadTable`.
  void track_upload();
  void forget_upload();
  /// Refuses the request, unless it has ended since the table chose it.
  void evict_upload(UploadTable::Ticket ticket);

  /// Counts the input that the reader holds, and a response of this size. Returns the limit that they exceed,
  /// in words, or an empty string.
  std::string account(std::size_t response_bytes = 0);
  std::chrono::milliseconds client_timeout() const noexcept;
  void allow(std::chrono::milliseconds time) { deadline_ = SteadyClock::now() + time; }

  const std::shared_ptr<IoLoop> loop_;
  const Admission admission_;
  os::TcpSocket socket_;
  os::CloseOnFork close_on_fork_;
  Stream stream_;
  RequestReader reader_;
  Output output_;
  /// One serves all requests, because the connection ends once it is triggered.
  std::stop_source stop_;
  SteadyClock::time_point deadline_;
  /// When the request that is being read must have arrived in full.
  SteadyClock::time_point request_deadline_ = SteadyClock::time_point::max();
  Shares shares_;
  /// The handler's limit for the request that is being read.
  std::size_t body_bytes_max_ = SIZE_MAX;
  State state_ = State::idle;
  bool awaits_readable_ = false;
  bool awaits_writable_ = false;
  /// The client closed its side while its request was being handled.
  bool has_client_left_ = false;
  /// A `Responder` exists, or its response is on the way to the loop.
  bool is_answer_owed_ = false;
  /// There was no memory to pass the response to the loop. **Thread** any.
  std::atomic<bool> is_response_lost_{false};
};

}  // namespace peerq::http::server
