#pragma once
// Runs a small workload on one setup, and records what its user could observe.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "properties/pairs/features.hpp"

namespace peerq::test::pairs {

/// What happens during the first job.
enum class Situation : std::uint8_t { failing_job, full_queue, stop };

/// One delivery of a job to the application.
struct Sighting {
  Time at = {};
  std::uint32_t receive_count = 0;
  /// How often the job had failed before.
  std::uint32_t failures = 0;
  /// It went to the worker that replaced the stopped one.
  bool is_after_stop = false;
};

struct Job {
  /// Its index in `Record::jobs`, which is the order of the sends.
  std::size_t number = 0;
  JobPlan plan = {};
  SendOptions options = {};
  Error send_error = {};
  std::vector<Sighting> sightings = {};
  std::uint32_t failures = 0;
};

/// Why a queue may give up on a job.
enum class Removal : std::uint8_t { duplicate, cancelled, expired, dropped, attempts };

/// What became of the jobs in one queue.
struct QueueRecord {
  QueueOptions options = {};
  std::set<std::size_t> completed = {};
  /// The jobs that are parked or dead-lettered.
  std::map<std::size_t, Removal> dead = {};
  /// The queue's counters of the jobs that it has discarded.
  std::map<Removal, std::uint64_t> discarded = {};
};

struct Record {
  Setup setup = {};
  Situation situation = Situation::failing_job;
  /// Set if peerq refused the setup. The remaining fields are then incomplete.
  std::optional<Error> refusal = {};
  std::vector<Job> jobs = {};
  QueueRecord queue = {};
  std::optional<QueueRecord> bystander = {};
  std::optional<Error> worker_error = {};
  std::uint64_t in_flight_after_stop = 0;
  /// The messages that no worker got, however long it waited.
  std::uint64_t stuck = 0;
  Time end = {};
};

/// Throws if a call fails in a way that is neither a refusal nor part of the situation.
Record run_trial(const Setup& setup, Situation situation, std::uint64_t seed);

}  // namespace peerq::test::pairs
