#pragma once
// Queues in a temporary directory, reached as PEERQ_TEST_WAY says: directly (`node`, the default), directly
// and spread by default (`spread`), through `Client::open` (`host`), or through a client over `inproc`,
// `shm`, `tcp` or `tls`. Tests tagged [ways] run with each value.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <utility>

#include "integration/support/queues.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/node.hpp"
#include "peerq/queue_service.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

/// A node or a client: what the two have in common.
class Reached : public QueueService {
 public:
  Reached(QueueService&& service) noexcept  // NOLINT(google-explicit-constructor): it is one
      : QueueService(std::move(service)) {}
};

/// What stands behind a client: node and server. Null for a node.
class Behind {
 public:
  virtual ~Behind() = default;
};

struct Opened {
  TemporaryDirectory directory;
  std::shared_ptr<Behind> behind;
  Reached node = enter();

  Queue create(std::string_view name, const QueueOptions& options = {}) {
    return make_queue(node, name, options);
  }
  /// Closes everything and opens it again.
  void reopen() {
    leave();
    node = enter();
  }
  /// The same, and opens `queue` again.
  void reopen(Queue& queue) {
    const std::string name = queue.name();
    reopen();
    queue = node.open_queue(name).value();
  }
  /// Closes everything: the directory is free.
  void leave();

 private:
  Reached enter();
};

/// A node, for what only a node can do.
struct OpenedNode {
  TemporaryDirectory directory;
  Node node = Node::open({.data_dir = directory.inside("data")}).value();

  Queue create(std::string_view name, const QueueOptions& options = {}) {
    return make_queue(node, name, options);
  }
};

/// A node whose log the test reads.
struct LoggedNode {
  TemporaryDirectory directory;
  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  Node node = Node::open({.data_dir = directory.inside("data"), .observer = log}).value();
};

}  // namespace peerq::test
