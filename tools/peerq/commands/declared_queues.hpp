#pragma once
// The queues and topics of the server's configuration file. They are created, or get the options and
// subscribers that the file names, and are never deleted.
//
// A missing subscriber is created beside its topic, with the topic's type and partitions.
//
// A reload first checks that the server could restart with the new file, and for that binds each address for
// a moment. It does not compare the cluster's settings and certificate with the data directory. A peer needs
// a quorum to check the declared queues, and applies `log-level` only after that check.

#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tools/peerq/cli/config_file.hpp"
#include "tools/peerq/commands/declared_subscriptions.hpp"
#include "tools/peerq/commands/parameters.hpp"

namespace peerq::tool {

/// A queue or a topic.
struct DeclaredQueue {
  ConfigSection section;
  Edits edits;
  /// Each begins with the file and the line.
  std::vector<std::string> warnings = {};
  /// Of a topic.
  std::vector<DeclaredSubscription> subscriptions = {};
  /// Of a subscriber: its first topic, beside which it is created.
  std::string topic = {};
  /// Where it is created: beside what its section names, or else beside `topic`.
  std::string beside = {};

  bool is_topic() const noexcept { return section.kind == "topic"; }
};

struct DeclaredQueues {
  std::string path;
  /// Each comes after its dead-letter queue and the queue or topic that it is beside.
  std::vector<DeclaredQueue> queues;
  /// For `apply_later`: the rest of a reload. It runs once the queues are applied, on the declarer's thread.
  std::function<void()> finish_reload = nullptr;
};

/// Checks all that needs no node. `command` is `peerq serve`. Throws a `Failure` that names the line.
DeclaredQueues read_declared_queues(const ConfigFile& file, const CLI::App& command);

/// Applies declarations to a node. While the node cannot make the changes, for lack of a quorum or of disk
/// space, it keeps trying on a thread of its own.
class QueueDeclarer {
 public:
  /// The arguments must outlive it.
  QueueDeclarer(QueueService& service, Observer& log, const CLI::App& command);
  /// Waits for a call in progress, so close the node first.
  ~QueueDeclarer();
  QueueDeclarer(const QueueDeclarer&) = delete;
  QueueDeclarer& operator=(const QueueDeclarer&) = delete;

  // Both replace declarations that have not been applied yet, unless the new ones are refused.

  /// Makes the first attempt on this thread, and throws if the file is at fault.
  void apply_now(DeclaredQueues declared);
  /// Returns at once, and logs the result.
  void apply_later(DeclaredQueues declared);

 private:
  /// Returns whether it is done. Throws if the file is at fault.
  bool attempt(const DeclaredQueues& declared);
  void run();

  QueueService& service_;
  Observer& log_;
  const CLI::App& command_;
  /// Held during an attempt. It guards the next two fields, and is taken before `mutex_`.
  std::mutex attempt_mutex_;
  /// What the thread tries to apply.
  std::optional<DeclaredQueues> pending_;
  /// Why the last attempt must be repeated, so that a cause is logged once.
  errc obstacle_ = errc::ok;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<DeclaredQueues> next_;
  bool is_stopped_ = false;
  std::thread thread_;
};

}  // namespace peerq::tool
