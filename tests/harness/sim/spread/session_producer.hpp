#pragma once
// The producer for queues that are spread while it works (S86). Their deduplication windows are shorter than
// an outage, so it relies on its session to repeat a send safely.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "harness/history/sends.hpp"
#include "harness/sim/spread/shard_watch.hpp"

namespace peerq::test {

/// Sends to "work", and in order to its own group in "line". It also reuses deduplication ids, and repeats
/// requests long after they were answered, which must give the same message ids (S18).
class SessionProducer final : public ClusterClient {
 public:
  SessionProducer(ClusterWorld& world, const ShardWatch& watch, std::uint32_t number, SessionId session,
                  const Client* remote)
      : ClusterClient(world, number, remote), watch_(watch), session_(session) {}

  std::string doing() const override;
  /// I7, after its work has ended.
  void check(const history::DeduplicationWindow& window);

 private:
  struct Call {
    std::string queue;
    std::uint64_t number = 0;
    std::vector<Message> messages = {};
    /// Empty until it is answered.
    std::vector<MessageId> ids = {};
    /// `ShardWatch::seals_of` the queue at that time.
    std::size_t seals = 0;
  };

  void begin() override;
  void begin_new_call();
  std::string draw_deduplication_id(const std::string& queue);
  void retry() override;
  void answered(const Result<std::vector<Result<Sent>>>& sent);
  void take_first_answer(const std::vector<Result<Sent>>& sent);
  void take_keyed_answer(history::KeyedSend send, const Sent& sent);
  void check_repeat(const std::vector<Result<Sent>>& sent);

  const ShardWatch& watch_;
  const SessionId session_;
  std::uint64_t bodies_ = 0;
  /// The newest calls, of which the session still has the results.
  std::deque<Call> calls_;
  Call* call_ = nullptr;
  /// One for each message of a new call.
  std::vector<history::Operation> sends_;
  /// By queue: how many deduplication ids it has used.
  std::map<std::string, std::uint64_t> ids_used_;
  /// As for `history::check_deduplication`.
  std::vector<history::KeyedSend> keyed_sends_;
  std::map<std::string, std::size_t> made_;
  /// For each of `keyed_sends_`: `Call::seals`.
  std::vector<std::size_t> keyed_seals_;
};

}  // namespace peerq::test
