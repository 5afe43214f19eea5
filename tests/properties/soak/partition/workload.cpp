#include "workload.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <memory>
#include <thread>
#include <utility>

#include "harness/history/recorder.hpp"
#include "peerq/client.hpp"
#include "peerq/engine/commands/partition.hpp"

namespace peerq::partition {

namespace {

using namespace std::chrono_literals;
using history::Kind;
using history::Operation;
using history::Outcome;
using history::Recorder;

/// A spread queue with one part.
constexpr const char* dead_queue = "dead";
/// Has the large messages. It is consumed only by `drain_queues`.
constexpr const char* bulk_queue = "bulk";
constexpr std::array<SteadyQueue, 4> pipelined_queues{{
    {"fifo", QueueType::fifo, QueuePlacement::shared, 1},
    {"fifo_one_part", QueueType::fifo, QueuePlacement::spread, 1},
    {"fifo_parts", QueueType::fifo, QueuePlacement::spread, 4},
    {"standard_parts", QueueType::standard, QueuePlacement::spread, 3, dead_queue},
}};
constexpr std::array<SteadyQueue, 3> blocking_queues{{
    {"shared", QueueType::fifo, QueuePlacement::shared, 1},
    {"groups", QueueType::fifo, QueuePlacement::spread, limits::partitions_max},
    {"keyless", QueueType::standard, QueuePlacement::spread, limits::partitions_max},
}};

/// In the pipelined load, each spread queue gets a message in one of this many intervals.
constexpr std::uint64_t intervals_per_spread_send = 3;
/// The producers of a client's streams are this far apart.
constexpr std::uint32_t clients_max = 100;

/// The messages of a consumer that is cut off block their groups for this long. In the blocking load no call
/// may fail, so a lease must outlast a delayed receive and a delayed delete.
Duration lease_time_of(const Load& load) { return load.blocks ? 10s : 2s; }

std::string progress_file_of(const Stream& stream) { return fmt::format("{}.progress", stream.producer); }

/// A group whose name begins with `prefix`, and which `part` stores if the queue has `parts` of them.
std::string group_in_part(const SteadyQueue& queue, const std::string& prefix, std::size_t part,
                          std::size_t parts) {
  Stream stream{.queue = &queue, .group = prefix};
  for (int suffix = 0; stream.part_among(parts) != part; ++suffix)
    stream.group = fmt::format("{}-{}", prefix, suffix);
  return stream.group;
}

class LogToStderr final : public Observer {
 public:
  void log(LogLevel, std::string_view line) noexcept override {
    std::fputs(fmt::format("{} {}\n", history::monotonic_us(), line).c_str(), stderr);
  }
};

Operation with_outcome(Operation operation, const Error& error) {
  operation.code = error.code;
  operation.outcome = error.happened() == Happened::no ? Outcome::fail : Outcome::info;
  if (error == errc::ok) operation.outcome = Outcome::ok;
  return operation;
}

Operation begin_send(Recorder& recorder, const Queue& queue, history::BodyTag tag) {
  return recorder.begin({.kind = Kind::send, .queue = queue.name(), .body = tag});
}

void end_send(Recorder& recorder, const Operation& begun, const Result<Sent>& sent) {
  Operation result = with_outcome(begun, sent.error());
  if (sent) result.message = to_string(sent->id);
  recorder.end(begun, std::move(result));
}

std::vector<Delivery> receive_batch(Recorder& recorder, const Queue& queue, Duration lease_time,
                                    Duration wait) {
  const Operation begun = recorder.begin({.kind = Kind::receive, .queue = queue.name()});
  const auto received = queue.receive({.max_messages = 100, .wait = wait});
  std::vector<Delivery> batch = received.value_or(std::vector<Delivery>());
  Operation result = with_outcome(begun, received.error());
  result.empty = received && batch.empty();
  std::vector<Operation> parts(std::max<std::size_t>(batch.size(), 1), result);
  for (std::size_t i = 0; i < batch.size(); ++i) {
    parts[i].message = to_string(batch[i].id());
    parts[i].attempt = batch[i].attempt();
    parts[i].lease_ms = lease_time.count();
    parts[i].body = history::read_body(batch[i].bytes());
    parts[i].body_bad = !parts[i].body;
  }
  recorder.end(begun, parts);
  return batch;
}

/// Deletes or rejects the batch.
void settle_batch(Recorder& recorder, const Queue& queue, const std::vector<Delivery>& batch, Kind kind) {
  if (batch.empty()) return;
  std::vector<Operation> begun;
  for (const Delivery& one : batch) {
    begun.push_back(recorder.begin(
        {.kind = kind, .queue = queue.name(), .message = to_string(one.id()), .attempt = one.attempt()}));
  }
  const auto erased = kind == Kind::erase ? queue.erase(batch) : queue.reject(batch, "on purpose");
  for (std::size_t i = 0; i < batch.size(); ++i) {
    const Result<Deleted> one = erased ? erased->at(i) : Result<Deleted>(erased.error());
    Operation result = with_outcome(begun[i], one.error());
    result.already_gone = one && one->already_gone;
    recorder.end(begun[i], std::move(result));
  }
}

/// Makes and records the sends of one stream, and publishes its progress in a file.
class Sender {
 public:
  Sender(Stream stream, Client& client, Recorder& recorder)
      : stream_(std::move(stream)),
        queue_(client.open_queue(stream_.queue->name).value()),
        recorder_(recorder),
        progress_(::open(progress_file_of(stream_).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) {}
  Sender(const Sender&) = delete;
  Sender& operator=(const Sender&) = delete;
  /// Waits until every send has its answer.
  ~Sender() {
    while (pending_ != 0) std::this_thread::sleep_for(10ms);
    ::close(progress_);
  }

  bool is_spread() const { return stream_.queue->placement == QueuePlacement::spread; }

  void send(std::uint64_t number) {
    const history::BodyTag tag{stream_.producer, number};
    const Operation begun = begin_send(recorder_, queue_, tag);
    finish(begun, queue_.send(history::make_body(tag), {.group_id = stream_.group}));
  }

  /// A client's first send to a shard needs the root (S85). After this, sends without keys can go to any part
  /// even while the client is cut off from the root.
  void open_sessions() {
    if (!stream_.group.empty()) return;
    constexpr std::uint64_t unused_numbers = 1'000'000'000;
    const std::size_t parts = stream_.queue->partitions;
    for (std::size_t part = 0; part < parts; ++part) {
      const std::string group = group_in_part(*stream_.queue, "opening", part, parts);
      const history::BodyTag tag{stream_.producer, unused_numbers + part};
      const Operation begun = begin_send(recorder_, queue_, tag);
      end_send(recorder_, begun, queue_.send(history::make_body(tag), {.group_id = group}));
    }
  }

  void send_async(std::uint64_t number, bool is_impatient) {
    SendOptions options{.group_id = stream_.group};
    if (is_impatient) options.timeout = number % 5 == 0 ? 250ms : 2000ms;
    const history::BodyTag tag{stream_.producer, number};
    ++pending_;
    queue_.send_async(history::make_body(tag), options,
                      [this, begun = begin_send(recorder_, queue_, tag)](const Result<Sent>& sent) {
                        finish(begun, sent);
                        --pending_;
                      });
  }

 private:
  void finish(const Operation& begun, const Result<Sent>& sent) {
    end_send(recorder_, begun, sent);
    if (sent && ::pwrite(progress_, &begun.start_us, sizeof begun.start_us, 0) < 0)
      std::perror("cannot write the progress file");
  }

  const Stream stream_;
  const Queue queue_;
  Recorder& recorder_;
  const int progress_;
  std::atomic<std::size_t> pending_ = 0;
};

/// Until a signal.
void send_pipelined(const ClientPlan& plan, std::deque<Sender>& senders) {
  for (Sender& sender : senders) sender.open_sessions();
  for (std::uint64_t number = 1; !was_signalled(); ++number) {
    for (std::size_t index = 0; index < senders.size(); ++index) {
      if (!senders[index].is_spread() || (number + index) % intervals_per_spread_send == 0)
        senders[index].send_async(number, plan.impatient);
    }
    std::this_thread::sleep_for(plan.load.pause);
  }
}

/// Until a signal, with a thread for each stream.
void send_blocking(const ClientPlan& plan, std::deque<Sender>& senders) {
  std::vector<std::jthread> threads;
  for (Sender& sender : senders) {
    threads.emplace_back([&plan, &sender] {
      for (std::uint64_t number = 1; !was_signalled(); ++number) {
        sender.send(number);
        if (plan.sends_once) return;
        std::this_thread::sleep_for(plan.load.pause);
      }
    });
  }
}

/// Until a signal. With `rejects`, every third batch is dead-lettered.
void consume(Recorder& recorder, const Queue& queue, const Load& load, bool rejects) {
  for (std::uint64_t round = 1; !was_signalled(); ++round) {
    const Kind kind = rejects && round % 3 == 0 ? Kind::reject : Kind::erase;
    settle_batch(recorder, queue, receive_batch(recorder, queue, lease_time_of(load), 100ms), kind);
    std::this_thread::sleep_for(std::min<Duration>(10 * load.pause, 100ms));
  }
}

void run_streams(const ClientPlan& plan, Recorder& recorder, Client& client) {
  std::deque<Sender> senders;
  for (Stream& stream : plan.streams()) senders.emplace_back(std::move(stream), client, recorder);
  if (plan.sends_once) return send_blocking(plan, senders);
  std::vector<std::pair<Queue, bool>> sources;
  for (const SteadyQueue& queue : plan.load.queues()) {
    const bool rejects = *queue.dead_letter_queue != '\0';
    sources.emplace_back(client.open_queue(queue.name).value(), rejects);
    if (rejects) sources.emplace_back(client.open_queue(queue.dead_letter_queue).value(), false);
  }
  catch_signals();
  std::vector<std::jthread> consumers;
  for (const auto& source : sources)
    consumers.emplace_back([&] { consume(recorder, source.first, plan.load, source.second); });
  if (plan.load.blocks) {
    send_blocking(plan, senders);
  } else {
    send_pipelined(plan, senders);
  }
}

void run_bulk_load(const ClientPlan& plan, Recorder& recorder, const Queue& queue) {
  for (std::uint64_t number = 1; number <= plan.bulk_count; ++number) {
    const history::BodyTag tag{plan.number, number};
    const std::string body = history::make_body(tag, plan.bulk_bytes);
    const Operation begun = begin_send(recorder, queue, tag);
    const Result<Sent> sent = queue.send(body);
    end_send(recorder, begun, sent);
    sent.value();
  }
}

Client log_in(const ClientPlan& plan) {
  ClientOptions options{.credentials = {.user = "app", .key_file = "app.key"},
                        .tls = {.authority_file = "authority.crt"},
                        .observer = std::make_shared<LogToStderr>()};
  if (plan.load.blocks) options.call_timeout = 10s;
  // The client is to begin at its first address, where the new user may arrive a moment late.
  holds_within(10s, [&] { return Client::connect({plan.addresses.front()}, options).has_value(); });
  return Client::connect(plan.addresses, options).value();
}

/// The number of queues on each spread shard.
std::map<std::uint32_t, std::uint64_t> count_queues(QueueService& owner) {
  std::map<std::uint32_t, std::uint64_t> counts;
  wait_until("the server answers", [&] {
    const auto status = owner.cluster_status();
    for (const ShardSummary& shard : status.value_or(ClusterStatus()).shards) counts[shard.id] = shard.queues;
    return status.has_value();
  });
  return counts;
}

/// Returns the shard of each part. No call tells them, but the parts of a new queue take the shards in the
/// order of their numbers of queues, and then of their ids.
std::vector<std::uint32_t> create_steady_queue(QueueService& owner, const SteadyQueue& queue,
                                               const Load& load) {
  auto before = count_queues(owner);
  wait_until(fmt::format("queue {} exists", queue.name), [&] {
    return owner
        .create_queue(queue.name, {.type = queue.type,
                                   .partitions = queue.partitions,
                                   .visibility_timeout = lease_time_of(load),
                                   .dead_letter_queue = queue.dead_letter_queue,
                                   .deduplication_scope = DeduplicationScope::group,
                                   .placement = queue.placement})
        .has_value();
  });
  std::vector<std::uint32_t> shards;
  wait_until(fmt::format("the status counts queue {}", queue.name), [&] {
    for (const auto& [shard, count] : count_queues(owner)) {
      if (count > before[shard]) shards.push_back(shard);
    }
    return !shards.empty() || queue.placement == QueuePlacement::shared;
  });
  std::ranges::stable_sort(shards, {}, [&](std::uint32_t shard) { return before.at(shard); });
  return shards;
}

}  // namespace

std::span<const SteadyQueue> Load::queues() const {
  if (blocks) return blocking_queues;
  return pipelined_queues;
}

std::size_t Stream::part_among(std::size_t parts) const {
  return engine::partition_hash(std::as_bytes(std::span(group))) % queue->partitions % parts;
}

std::vector<Stream> ClientPlan::streams() const {
  std::vector<Stream> streams;
  for (const SteadyQueue& queue : load.queues()) {
    const bool has_groups = queue.type == QueueType::fifo;
    const bool covers_parts = load.blocks && has_groups && queue.placement == QueuePlacement::spread;
    for (std::size_t part = 0; part < (covers_parts ? parts : 1); ++part) {
      Stream stream{number + clients_max * static_cast<std::uint32_t>(streams.size()), &queue,
                    has_groups ? name() : ""};
      if (covers_parts) stream.group = group_in_part(queue, name(), part, parts);
      streams.push_back(std::move(stream));
    }
  }
  return streams;
}

std::vector<std::string> ClientPlan::command() const {
  std::vector<std::string> words{"/proc/self/exe",
                                 "client",
                                 fmt::format("--number={}", number),
                                 fmt::format("--blocks={}", load.blocks),
                                 fmt::format("--pause-ms={}", load.pause.count()),
                                 fmt::format("--parts={}", parts),
                                 fmt::format("--impatient={}", impatient),
                                 fmt::format("--sends-once={}", sends_once),
                                 fmt::format("--bulk-count={}", bulk_count),
                                 fmt::format("--bulk-bytes={}", bulk_bytes)};
  words.insert(words.end(), addresses.begin(), addresses.end());
  return words;
}

int run_client(int count, char** arguments) {
  ClientPlan plan;
  CLI::App app("A client of the partition soak.");
  app.add_option("--number", plan.number)->required()->check(CLI::Range(1U, clients_max));
  app.add_option("--blocks", plan.load.blocks);
  app.add_option_function<int>("--pause-ms", [&](int time) { plan.load.pause = Duration(time); });
  app.add_option("--parts", plan.parts);
  app.add_option("--sends-once", plan.sends_once);
  app.add_option("--impatient", plan.impatient);
  app.add_option("--bulk-count", plan.bulk_count);
  app.add_option("--bulk-bytes", plan.bulk_bytes);
  app.add_option("addresses", plan.addresses)->required();
  app.parse(count, arguments);

  Recorder recorder(plan.name() + ".history", plan.number);
  Client client = log_in(plan);
  if (plan.bulk_count != 0) {
    run_bulk_load(plan, recorder, client.open_queue(bulk_queue).value());
  } else {
    run_streams(plan, recorder, client);
  }
  client.close().value();
  return EXIT_SUCCESS;
}

QueueShards prepare_workload(QueueService& owner, const std::string& directory, const Load& load) {
  const std::string key = create_login_key(directory + "/app.key").value();
  // A busy machine can cause an election even now, so each step is repeated until it is in effect.
  wait_until("the user and the bulk queue exist", [&] {
    const Result<void> added = owner.add_user("app", {.keys = {key}});
    return (added || added.error() == errc::user_exists) && owner.grant("app", "*", Right::send) &&
           owner.grant("app", "*", Right::receive) &&
           (load.blocks || owner.configure_shards({.replicas_per_peer = 3})) &&
           owner.create_queue(bulk_queue, {.max_message_size = limits::max_message_size_max,
                                           .visibility_timeout = lease_time_of(load)});
  });
  QueueShards shards;
  for (const SteadyQueue& queue : load.queues()) {
    if (*queue.dead_letter_queue != '\0')
      create_steady_queue(owner, {queue.dead_letter_queue, QueueType::standard, QueuePlacement::spread, 1},
                          load);
    shards[queue.name] = create_steady_queue(owner, queue, load);
  }
  return shards;
}

std::int64_t last_acknowledged_us(const std::string& directory, const Stream& stream) {
  std::int64_t time = 0;
  std::ifstream(directory + "/" + progress_file_of(stream)).read(reinterpret_cast<char*>(&time), sizeof time);
  return time;
}

void drain_queues(QueueService& owner, const std::string& directory, const Load& load) {
  Recorder recorder(directory + "/drain.history", 0);
  std::vector<const char*> names{bulk_queue};
  for (const SteadyQueue& queue : load.queues()) {
    names.push_back(queue.name);
    if (*queue.dead_letter_queue != '\0') names.push_back(queue.dead_letter_queue);
  }
  for (const char* name : names) {
    const Queue queue = owner.open_queue(name).value();
    int empty_polls = 0;
    wait_until(fmt::format("queue {} is empty", name), [&] {
      for (std::vector<Delivery> batch;
           !was_signalled() && !(batch = receive_batch(recorder, queue, lease_time_of(load), 0ms)).empty();) {
        settle_batch(recorder, queue, batch, Kind::erase);
        empty_polls = 0;
      }
      const auto left = queue.statistics();
      if (left && left->ready + left->held + left->in_flight + left->delayed + left->moving == 0)
        ++empty_polls;
      return empty_polls == 3;
    });
    const Operation begun = recorder.begin({.kind = Kind::drained, .queue = name});
    recorder.end(begun, with_outcome(begun, {}));
  }
}

}  // namespace peerq::partition
