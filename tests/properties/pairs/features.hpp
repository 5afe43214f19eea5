#pragma once
// The features that the test of pairs combines.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"

namespace peerq::test::pairs {

using namespace std::chrono_literals;
using Time = std::chrono::system_clock::time_point;

enum class SendWay : std::uint8_t {
  direct,
  batch,
  atomic_batch,
  transaction,
  topic,
  schedule,
  redrive,
  bridge
};

enum class ConsumeWay : std::uint8_t {
  receive,
  batch,
  receive_and_delete,
  receive_from,
  transaction,   ///< Deletes each message in a transaction.
  lost_answers,  ///< The first answer to each receive is lost, as on a connection that breaks.
  consumer,
  prefetch,
  bridge
};

/// What a send option can derive its value from.
struct JobPlan {
  /// Jobs are sent in waves, which repeat the same few items, as edits of the same documents would.
  int wave = 0;
  int item = 0;
  Time now = {};

  std::string key() const { return "item-" + std::to_string(item); }
};

/// What a user has chosen.
struct Setup {
  QueueOptions queue = {};
  std::vector<std::function<void(SendOptions&, const JobPlan&)>> send_options = {};
  SendWay send_way = SendWay::direct;
  ConsumeWay consume_way = ConsumeWay::receive;
  /// The calls go to one of three peers, whose leader pauses during the first job.
  bool has_failover = false;
  /// An operator ends the retry delays whenever the worker is idle.
  bool retries_early = false;

  bool is_unique() const { return queue.deduplication_mode != DeduplicationMode::window; }
  /// A bridge has its own threads and clock, and does not run in the test kit.
  bool has_bridge() const { return send_way == SendWay::bridge || consume_way == ConsumeWay::bridge; }
  /// The chosen options, and the group or key without which the queue's options would have no effect.
  SendOptions options_for(const JobPlan& job) const;
};

struct Feature {
  /// Such as `overflow=block`, `send.delay` or `consume=prefetch`. Features with the same text before the `=`
  /// exclude each other.
  std::string name;
  std::function<void(Setup&)> apply;
  /// Sets other options, without which this one has no effect. Another feature can override them.
  std::function<void(Setup&)> prepare = [](Setup&) {};
};

using Combination = std::vector<const Feature*>;

/// Throws if the table of queue options has a row for which no value is known.
const std::vector<Feature>& all_features();
bool exclude_each_other(const Feature& one, const Feature& other);
std::vector<Combination> all_pairs();

Setup setup_of(const Combination& combination);
std::string describe(const Combination& combination);

}  // namespace peerq::test::pairs
