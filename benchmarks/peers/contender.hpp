#pragma once
// The systems that the peers suite compares, behind one interface.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "benchmarks/peers/traffic.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench::peers {

/// A running system with one durable queue. Destroying it stops its servers and removes its files.
/// **Errors** the methods throw CannotMeasure or BadResult. **Thread** `produce` and `consume` may overlap.
class Contender {
 public:
  virtual ~Contender() = default;

  /// The version that the running system reports.
  virtual std::string version() = 0;
  /// Sends one message and waits for its acknowledgement.
  virtual void send(std::string_view body) = 0;
  /// Sends single messages, with `send_window` in flight, while `traffic.sending()`. Returns when all are
  /// acknowledged.
  virtual void produce(Traffic& traffic) = 0;
  /// Receives and deletes batches of up to `receive_batch` while `traffic.receiving()`. The next receive does
  /// not wait for the delete of the previous batch.
  virtual void consume(Traffic& traffic) = 0;
  /// The number of messages in the queue.
  virtual std::uint64_t depth() = 0;
  virtual void purge() = 0;
};

/// A connection that is used as a simple application would: each call waits for its result.
/// **Errors** as for `Contender`. **Thread** one.
class BlockingClient {
 public:
  virtual ~BlockingClient() = default;

  virtual void send(std::string_view body) = 0;
  /// Receives up to `batch` messages, then deletes them, and counts both in `traffic`. Returns their number,
  /// which is 0 if none arrived within `receive_wait`. Every call on a client must give the same `batch`.
  virtual std::size_t receive_then_delete(std::size_t batch, Traffic& traffic) = 0;
};

/// A contender that the everyday suite measures too.
class BlockingContender : public Contender {
 public:
  /// Returns a client for one more thread. It must not outlive the contender.
  virtual std::unique_ptr<BlockingClient> connect() = 0;
};

/// A running system that stores each message in several durable queues. **Errors** as for `Contender`.
class FanOut {
 public:
  virtual ~FanOut() = default;

  virtual std::string version() = 0;
  /// Adds queues until there are `count`.
  virtual void subscribe(std::size_t count) = 0;
  /// As in `Contender`.
  virtual void produce(Traffic& traffic) = 0;
  /// Empties the queues, and returns how many messages each one held.
  virtual std::vector<std::uint64_t> purge() = 0;
};

// Each of these returns once its system accepts messages.

std::unique_ptr<Contender> start_embedded_peerq(const Settings& settings);
/// A server process, and a client over TCP.
std::unique_ptr<Contender> start_peerq_server(const Settings& settings);
/// Three peer processes, and a client of the leader over TCP.
std::unique_ptr<Contender> start_peerq_cluster(const Settings& settings);
std::unique_ptr<BlockingContender> start_sqlite(const Settings& settings);
/// The same, but `consume` takes up to `rows` messages at a time.
std::unique_ptr<BlockingContender> start_sqlite_with_batch(const Settings& settings, std::size_t rows);
std::unique_ptr<BlockingContender> start_redis(const Settings& settings);
std::unique_ptr<BlockingContender> start_rabbitmq_cluster(const Settings& settings);
/// A fanout exchange with quorum queues on three nodes.
std::unique_ptr<FanOut> start_rabbitmq_fan_out(const Settings& settings);
std::unique_ptr<Contender> start_nats_cluster(const Settings& settings);

}  // namespace peerq::bench::peers
