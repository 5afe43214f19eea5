#pragma once
// The systems that the peers suite compares, behind one interface.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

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

// Each of these returns once its system accepts messages.

std::unique_ptr<Contender> start_embedded_peerq(const Settings& settings);
/// A server process, and a client over TCP.
std::unique_ptr<Contender> start_peerq_server(const Settings& settings);
/// Three peer processes, and a client of the leader over TCP.
std::unique_ptr<Contender> start_peerq_cluster(const Settings& settings);
std::unique_ptr<Contender> start_sqlite(const Settings& settings);
std::unique_ptr<Contender> start_redis(const Settings& settings);
std::unique_ptr<Contender> start_rabbitmq_cluster(const Settings& settings);
std::unique_ptr<Contender> start_nats_cluster(const Settings& settings);

}  // namespace peerq::bench::peers
