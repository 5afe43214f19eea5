#pragma once
// Samples all queues on a thread of its own, so that no page has to wait for all of them to be read.
//
// The first page refreshes every 2 s. With very many queues its figures are up to 10 s old, plus the time to
// read them, and the history gets a point only about once a minute. The history takes at most 4 MiB. The
// totals of a user with a right on `*` cover all queues, including those without a history.

#include <condition_variable>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>

#include "http/dashboard/history.hpp"
#include "http/dashboard/queue_rights.hpp"

namespace peerq::http::dashboard {

/// Takes a sample for each slot of the history, and more while someone asks. It pauses for longer the longer
/// a sample takes. **Thread** any.
class Sampler {
 public:
  explicit Sampler(NodeAccess node);
  ~Sampler();
  Sampler(const Sampler&) = delete;
  Sampler& operator=(const Sampler&) = delete;

  /// Returns the newest sample, or null while the first is being taken. Asks for a new one if that is due,
  /// and waits at most half a second for it. **Errors** those of the last attempt. After a timeout or
  /// a lack of memory, it returns the earlier sample if there is one.
  Result<std::shared_ptr<const Sample>> latest();

  /// The sums of the queues whose figures the user may see.
  Timeline history_of_all(const QueueRights& rights);
  Timeline history_of(std::string_view queue);

 private:
  /// Called with `mutex_` held.
  Result<void> start_thread();
  void run();
  Error take_sample(bool is_watched);

  const NodeAccess node_;
  std::stop_source stop_;
  /// Guards the fields below.
  std::mutex mutex_;
  std::condition_variable changed_;
  std::shared_ptr<const Sample> sample_;
  History history_;
  /// The outcome of the last attempt, how long it took, and when it ended.
  Error error_;
  Instant::duration took_{};
  Instant ended_at_ = {};
  /// Set by `latest`, and reset when an attempt ends.
  bool is_wanted_ = false;
  std::thread thread_;
};

}  // namespace peerq::http::dashboard
