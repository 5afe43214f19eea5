#pragma once
// Lets a job that may be crashing its process run alone among the consumer loops of one service and queue
// (S71). From the arrival of such a job until an ordinary one starts, the loops run one job at a time.

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>

#include "api/node_state.hpp"

namespace peerq::c {

class ConsumerLoop;

/// A job runs until it is settled or freed, or its loop asks for the next. **Thread** any.
class LoopIsolation {
 public:
  enum class Admission : std::uint8_t { run, release, reject };

  /// Ends the loop's job, and returns whether the loop may receive now.
  bool begin_receive(const ConsumerLoop& loop, SteadyTime now);
  /// Decides what the loop does with the message that it has received.
  Admission admit(const ConsumerLoop& loop, const Delivery& delivery, SteadyTime now);
  /// Whether a loop is still releasing its message, whose lease a crash would end too.
  bool has_releases();
  void forget(const ConsumerLoop& loop);

 private:
  bool has_leased_job(SteadyTime now) const;
  bool is_running(MessageId id) const;

  std::mutex mutex_;
  std::map<const ConsumerLoop*, std::weak_ptr<detail::DeliveryState>> jobs_;
  std::set<const ConsumerLoop*> releasing_;
  bool is_isolating_ = false;
};

}  // namespace peerq::c
