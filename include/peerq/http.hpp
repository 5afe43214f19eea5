#pragma once
// An HTTP server for a node: the Amazon SQS API, Prometheus metrics, health checks and a dashboard.
// Link `peerq::http`.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/node.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq {

namespace http {
class Module;
}  // namespace http

struct HttpOptions {
  /// For `https://`: the server's certificate and key. They are reloaded when their files change.
  TlsOptions tls = {};
  /// Allows unencrypted `http://` to listen beyond this machine, for example behind a proxy that ends TLS.
  /// Anyone on the network can read, alter or replay the traffic. Credentials are still checked.
  bool plain_http = false;
  /// Like `plain_http`, but any credentials are accepted and have every right. For local development.
  /// A loopback listener then answers only if the `Host` header is an IP address, a name without dots, a name
  /// under `localhost` or the host of `public_url`. Other names get status 403, so a web site cannot reach it
  /// by pointing its own name at 127.0.0.1.
  bool insecure = false;
  /// The address by which clients reach this server, such as `https://queues.example.com`. Queue URLs begin
  /// with it. If empty, they are built from each request's `Host` header.
  std::string public_url = {};
  /// Further connections are refused with status 503. The last tenth is reserved for client addresses that
  /// have fewer than 32 connections.
  /// The server leaves a quarter of `ulimit -n`, at most 1,024 descriptors, to the rest of the process, and
  /// logs it if that lowers this limit.
  std::size_t max_connections = 20'000;
  /// Time limit for a client to send a request's headers, or the next part of its body, or to accept the next
  /// part of a response. A part is 64 KiB, and a whole request may take six times as long.
  /// A late request gets status 408. A connection that sends no first request in this time, or does not
  /// accept a response, is closed without one.
  std::chrono::milliseconds client_timeout = std::chrono::seconds(10);
  /// A connection without a request for this long is closed.
  std::chrono::milliseconds idle_timeout = std::chrono::seconds(120);
  /// `/metrics` has series for at most this many queues.
  std::size_t max_metrics_queues = 200;
  /// Threads for network I/O, 1 to 64.
  std::size_t threads = 2;
  /// Lets SQS clients set queue attributes that have no effect in peerq: access policies, encryption, and a
  /// new deduplication scope. They are stored, read back and logged. `insecure` implies it.
  bool sqs_accept_unenforced = false;
  /// Lets SQS clients publish: GetQueueUrl, SendMessage and SendMessageBatch accept the name of a topic. The
  /// subject is the message attribute `peerq.subject`, and the user needs the right `send` on the topic.
  bool sqs_topics = false;
};

/// Serves HTTP until it is closed or destroyed. The node keeps running, and must be closed after the server.
///
/// It speaks HTTP/1.1 and 1.0, with keep-alive, chunked request bodies and `Expect: 100-continue`. A long
/// poll ends when its client disconnects or closes its sending side. The messages of a receive also return to
/// the queue if its response does not fit into the buffers. These refusals are plain text and close the
/// connection:
/// - 431: the request line and headers exceed 32 KiB, or there are more than 100 headers.
/// - 413: the body exceeds 8 MiB, or 16 KiB outside the SQS API. A dashboard user's selection of dead letters
///   may have 128 KiB.
/// - 503: the pending requests and responses would exceed 256 MiB, or one client address would have more than
///   64 MiB of unfinished requests or of unread responses. The first 4 KiB of each do not count, so small
///   ones are still served. A request that has only partly arrived also gets this status if it is evicted to
///   make space, or if the server closes.
///
/// **Thread** any.
class PEERQ_API HttpServer {
 public:
  /// Starts listening on all of `addresses`, such as `http://127.0.0.1:9324` or `https://0.0.0.0:9443`. The
  /// host and port follow the rules of a `tcp://` listener.
  /// **Errors** invalid_argument; in_use: an address is taken; config_insecure: `http://` beyond this machine
  /// without `plain_http`, or other users can read a TLS key that is not a read-only secret.
  static Result<HttpServer> start(const Node& node, const std::vector<std::string>& addresses,
                                  const HttpOptions& options = {});

  /// Like `start`, but before the node is open, so that health probes are answered while `Node::open` waits.
  /// Until `serve` is called, `/healthz` succeeds, `/readyz` follows `set_readiness`, and all other requests
  /// get status 503.
  static Result<HttpServer> listen(const std::vector<std::string>& addresses,
                                   const HttpOptions& options = {});
  /// Sets what `/readyz` answers until `serve`; at first it fails. Call it from `ClusterOptions::on_waiting`.
  void set_readiness(const Readiness& readiness);
  /// Serves `node` from now on. **Errors** invalid_argument: the server already has a node; closed.
  Result<void> serve(const Node& node);

  HttpServer(HttpServer&&) noexcept;
  HttpServer& operator=(HttpServer&&) noexcept;
  ~HttpServer();

  /// Returns the addresses for clients to connect to. Port 0 is replaced by the port that the system chose.
  const std::vector<std::string>& addresses() const noexcept;
  /// Returns the number of open connections.
  std::size_t connections() const;
  /// Stops listening, answers waiting long polls, lets other requests finish and closes all connections.
  void close();

 private:
  explicit HttpServer(std::unique_ptr<http::Module> module) noexcept;

  std::unique_ptr<http::Module> module_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
