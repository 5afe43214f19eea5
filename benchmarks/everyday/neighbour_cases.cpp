// The latency of small sends to one queue while another queue of the same node is busy.

#include <algorithm>
#include <atomic>
#include <future>
#include <thread>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/support/varied.hpp"

namespace peerq::bench::everyday {

namespace {

constexpr std::size_t probe_bytes = 100;

/// Times `probe` once each millisecond on another thread, while `activity` runs on this one. The probes that
/// fall due during a slow one are skipped, so a single long stall shows in the maximum and not in the p99.
Latencies probe_during(const std::function<void()>& probe, const std::function<void()>& activity) {
  std::packaged_task<Latencies(const std::stop_token&)> task([&probe](const std::stop_token& stop) {
    Latencies latencies(1 << 14);
    do {
      const auto begin = Clock::now();
      probe();
      latencies.add(Clock::now() - begin);
      std::this_thread::sleep_until(begin + std::chrono::milliseconds(1));
    } while (!stop.stop_requested());
    return latencies;
  });
  std::future<Latencies> result = task.get_future();
  {
    const std::jthread prober(std::move(task));
    activity();
  }
  return result.get();
}

/// The latencies of small sends to `queue` during `activity`.
Latencies sends_during(const Queue& queue, const std::function<void()>& activity) {
  const std::string body = peers::random_body(probe_bytes);
  const std::uint64_t earlier = queue.statistics().value().ready;
  Latencies latencies = probe_during([&] { queue.send(body).value(); }, activity);
  if (queue.statistics().value().ready != earlier + latencies.count()) {
    throw CannotMeasure("a message of the neighbour was lost");
  }
  return latencies;
}

void sleep_seconds(double seconds) { std::this_thread::sleep_until(after_seconds(seconds)); }

struct Flood {
  /// The neighbour's 99th percentile, in milliseconds.
  Sample sample;
  double bytes_per_second = 0;
};

/// Uses a new node, so that the disk holds the messages of one round at most.
Flood run_flood(const Settings& settings, std::size_t body_bytes, double seconds) {
  constexpr std::uint64_t max_bytes = std::uint64_t{2} << 30;
  constexpr std::uint64_t min_checkpoints = 2;
  CountedNode host(settings);
  const Queue neighbour = host.node.create_queue("neighbour").value();
  peers::PeerqContender flooded(host.node.create_queue("flooded").value());
  Latencies alone = sends_during(neighbour, [seconds] { sleep_seconds(seconds / 4); });

  peers::Traffic traffic(body_bytes, peers::stall_limit.count(), max_bytes / body_bytes);
  std::future<void> producer = std::async(std::launch::async, [&] {
    flooded.produce(traffic);
    traffic.finish_sending();
  });
  sleep_seconds(seconds / 4);  // A new journal first has to grow.
  const std::uint64_t earlier = host.counters->checkpoints();
  std::uint64_t checkpoints = 0;
  Latencies beside = sends_during(neighbour, [&] {
    const auto end = after_seconds(seconds);
    while (producer.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready) {
      checkpoints = host.counters->checkpoints() - earlier;
      if (checkpoints >= min_checkpoints && Clock::now() >= end) return;
    }
  });
  traffic.stop_sending();
  producer.get();
  const double bytes_per_second = traffic.send_rate() * static_cast<double>(body_bytes);
  peers::expect_depth(flooded, traffic.sent());
  return {{beside.percentile_us(99) / 1e3,
           {{"max_ms", beside.percentile_us(100) / 1e3},
            {"alone_p99_ms", alone.percentile_us(99) / 1e3},
            {"sends", static_cast<double>(beside.count())},
            {"checkpoints", static_cast<double>(checkpoints)},
            {"flood_mb_per_s", bytes_per_second / 1e6}}},
          bytes_per_second};
}

/// Writes and syncs pieces of `piece_bytes` at the given rate. Returns the bytes per second that it achieved.
double write_at_rate(peers::SyncedFile& file, std::size_t piece_bytes, double bytes_per_second,
                     double seconds) {
  const auto begin = Clock::now();
  double written = 0;
  while (seconds_since(begin) < seconds) {
    file.write_and_sync();
    written += static_cast<double>(piece_bytes);
    sleep_seconds(std::min(written / bytes_per_second, seconds) - seconds_since(begin));
  }
  return written / seconds_since(begin);
}

/// The flooded queue has no consumer, and gets asynchronous sends from one thread. The floor is a bare write
/// and sync each millisecond, while another thread writes and syncs a second file at the rate of the flood's
/// bodies in that round.
void run_flood_case(Session& session, const char* name, std::size_t body_bytes) {
  if (!session.begins(name)) return;
  constexpr std::size_t piece_bytes = 1 << 20;
  const Settings& settings = session.settings();
  const double seconds = settings.quick ? 0.8 : 4;
  peers::SyncedFile small(settings.data, "disk", probe_bytes);
  peers::SyncedFile bulk(settings.data, "bulk", piece_bytes);
  Samples samples(Kind::latency);
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    Flood flood = run_flood(settings, body_bytes, seconds);
    small.write_and_sync();  // The file system may first commit the removal of the flood's files.
    pause_until_idle();
    double achieved = 0;
    Latencies bare =
        probe_during([&] { small.write_and_sync(); },
                     [&] { achieved = write_at_rate(bulk, piece_bytes, flood.bytes_per_second, seconds); });
    flood.sample.beside.emplace_back("bare_mb_per_s", achieved / 1e6);
    samples.add(std::move(flood.sample), 3 * bare.percentile_us(99) / 1e3);
  }
  samples.report(session, {suite_name, name, "ms (p99)", "3 times a bare sync beside a bare writer", 1});
}

/// A FIFO queue with a million ready messages, round-robin in 500 groups, and a delayed one at its end.
class DeepQueue {
 public:
  static constexpr std::uint64_t messages = 1'000'000;
  static constexpr std::size_t groups = 500;

  explicit DeepQueue(QueueService& service)
      : queue_(
            service
                .create_queue("deep", {.type = QueueType::fifo, .visibility_timeout = std::chrono::hours(1)})
                .value()) {
    const std::vector<std::string> names = group_names(groups);
    const auto set_group = [&names](std::uint64_t number, SendOptions& options) {
      options.group_id = names[number % groups];
    };
    fill({&queue_, 1}, {.messages = messages,
                        .body_bytes = probe_bytes,
                        .batch = limits::send_entries_max,
                        .outstanding = 4,
                        .vary = set_group});
    queue_.send("delayed", {.delay = std::chrono::hours(24), .group_id = "delayed"}).value();
    verify();
  }

  const Queue& queue() const noexcept { return queue_; }

  /// Leases as many messages of each group as a receive can take, unless they are leased already.
  void lease() {
    while (heads_.size() < groups) {
      const auto deliveries = queue_.receive({.max_messages = limits::receive_messages_max}).value();
      if (deliveries.empty()) throw CannotMeasure("a group of the deep queue delivered nothing");
      for (const Delivery& delivery : deliveries) {
        if (heads_.empty() || heads_.back().group_id() != delivery.group_id()) heads_.push_back(delivery);
      }
      leased_ += deliveries.size();
    }
  }

  /// Nacks the first message of every group in one batch, which returns all leased messages (S44). Each entry
  /// returns a whole lease, here 1,000 messages, and the checkpoint that follows is what delays the
  /// neighbour.
  void nack() {
    const auto results = queue_.nack(heads_).value();
    for (const Result<Returned>& result : results) (void)result.value();
    heads_.clear();
    leased_ = 0;
  }

  std::uint64_t leased() const noexcept { return leased_; }

  void verify() const {
    const QueueStatistics statistics = queue_.statistics().value();
    if (statistics.in_flight != leased_ || statistics.ready != messages - leased_ ||
        statistics.delayed != 1) {
      throw CannotMeasure("the deep queue does not hold the messages that it should");
    }
  }

 private:
  Queue queue_;
  /// The first leased message of each group.
  std::vector<Delivery> heads_;
  std::uint64_t leased_ = 0;
};

/// The neighbour's longest send during `activity`, in milliseconds.
Sample longest_send_during(const Queue& neighbour, const std::function<void()>& activity) {
  const auto begin = Clock::now();
  Latencies latencies = sends_during(neighbour, activity);
  return {latencies.percentile_us(100) / 1e3,
          {{"duration_ms", 1e3 * seconds_since(begin)}, {"p99_ms", latencies.percentile_us(99) / 1e3}}};
}

void report_longest_send(Session& session, const char* name, std::size_t rounds,
                         const std::function<Sample()>& round) {
  constexpr double limit_ms = 50;
  Samples samples(Kind::latency);
  for (std::size_t i = 0; i < rounds; ++i) samples.add(round(), limit_ms);
  samples.report(session, {suite_name, name, "ms (longest)", "limit", 1});
}

/// Each round takes several seconds.
std::size_t deep_queue_rounds(const Settings& settings) { return settings.scaled(1, 5); }

Sample nack_round(DeepQueue& deep, const Queue& neighbour) {
  deep.lease();
  const auto leased = static_cast<double>(deep.leased());
  peers::await_idle_machine();
  Sample sample = longest_send_during(neighbour, [&] { deep.nack(); });
  deep.verify();
  sample.beside.emplace_back("returned_messages", leased);
  return sample;
}

/// The older half of the queue is leased, so each listing has to pass over half of it or all of it.
Sample listing_round(DeepQueue& deep, const Queue& neighbour) {
  deep.lease();
  pause_until_idle();
  const Queue& queue = deep.queue();
  Sample worst;
  const auto measure = [&](const char* name, const std::function<void()>& listing) {
    const double longest = longest_send_during(neighbour, listing).value;
    worst.value = std::max(worst.value, longest);
    worst.beside.emplace_back(name, longest);
  };
  ListPage delayed;
  ListPage ready;
  measure("delayed_ms", [&] { delayed = queue.list({.status = MessageStatus::delayed}).value(); });
  measure("ready_ms", [&] { ready = queue.list({.status = MessageStatus::ready}).value(); });
  if (delayed.messages.size() != 1 || !ready.next) throw CannotMeasure("a listing has missed messages");
  measure("in_flight_ms",
          [&] { queue.list({.status = MessageStatus::in_flight, .after = *ready.next}).value(); });
  measure("redrive_dry_run_ms", [&] { queue.redrive_dry_run().value(); });
  deep.verify();
  return worst;
}

/// The rows are reclaimed in the background, so the sends go on for `seconds` after the call.
Sample purge_round(const DeepQueue& deep, const Queue& neighbour, double seconds) {
  peers::await_idle_machine();
  return longest_send_during(neighbour, [&] {
    if (deep.queue().purge().value() != DeepQueue::messages + 1) throw CannotMeasure("a message was lost");
    sleep_seconds(seconds);
  });
}

/// The cases share one queue, because filling it takes long. The purge therefore comes last, in one round.
void run_embedded_deep_queue(Session& session) {
  constexpr const char* listing = "neighbour/listing";
  constexpr const char* nack = "neighbour/nack";
  constexpr const char* purge = "neighbour/purge";
  const bool wants_listing = session.begins(listing);
  const bool wants_nack = session.begins(nack);
  const bool wants_purge = session.begins(purge);
  if (!wants_listing && !wants_nack && !wants_purge) return;
  CountedNode host(session.settings());
  const Queue neighbour = host.node.create_queue("neighbour").value();
  DeepQueue deep(host.node);
  const std::size_t rounds = deep_queue_rounds(session.settings());
  if (wants_listing)
    report_longest_send(session, listing, rounds, [&] { return listing_round(deep, neighbour); });
  if (wants_nack) report_longest_send(session, nack, rounds, [&] { return nack_round(deep, neighbour); });
  if (!wants_purge) return;
  if (deep.leased() > 0) deep.nack();  // The purge finds the same queue whichever cases ran before it.
  const double seconds = session.settings().quick ? 2 : 10;
  report_longest_send(session, purge, 1, [&] { return purge_round(deep, neighbour, seconds); });
}

/// The neighbour has a connection of its own.
void run_served_deep_queue(Session& session) {
  constexpr const char* name = "neighbour/nack-tcp";
  if (!session.begins(name)) return;
  peers::RemoteNodes server(session.settings(), 1, tool_command);
  Client other = Client::connect({server.address}).value();
  const Queue neighbour = other.create_queue("neighbour").value();
  DeepQueue deep(*server.client);
  report_longest_send(session, name, deep_queue_rounds(session.settings()),
                      [&] { return nack_round(deep, neighbour); });
}

}  // namespace

void run_flood_cases(Session& session) {
  run_flood_case(session, "neighbour/flood-1KiB", 1 << 10);
  run_flood_case(session, "neighbour/flood-64KiB", 64 << 10);
}

void run_deep_queue_cases(Session& session) {
  run_embedded_deep_queue(session);
  run_served_deep_queue(session);
}

}  // namespace peerq::bench::everyday
