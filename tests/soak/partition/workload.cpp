#include "workload.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <memory>
#include <thread>
#include <utility>

#include "harness/history/recorder.hpp"
#include "peerq/client.hpp"
#include "waiting.hpp"

namespace peerq::partition {

namespace {

using namespace std::chrono_literals;
using history::Kind;
using history::Operation;
using history::Outcome;
using history::Recorder;

constexpr Duration send_interval = 10ms;
/// Each spread queue gets a message in one of this many intervals.
constexpr std::uint64_t intervals_per_spread_send = 3;
/// Short, because the messages of a consumer that is cut off block their groups for this long.
constexpr Duration lease_time = 2s;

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

std::vector<Delivery> receive_batch(Recorder& recorder, const Queue& queue, Duration wait) {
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

/// Sends at a fixed rate without waiting for the answers, and publishes its progress in `<name>.progress`.
class PipelinedProducer {
 public:
  PipelinedProducer(const ClientPlan& plan, Recorder& recorder)
      : plan_(plan),
        recorder_(recorder),
        progress_(::open((plan.name() + ".progress").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) {}
  PipelinedProducer(const PipelinedProducer&) = delete;
  PipelinedProducer& operator=(const PipelinedProducer&) = delete;
  ~PipelinedProducer() { ::close(progress_); }

  /// Returns after a signal, when every send has its answer.
  void run(const std::vector<Queue>& queues) {
    for (std::uint64_t number = 1; !was_signalled(); ++number) {
      for (std::size_t index = 0; index < queues.size(); ++index) {
        const bool is_spread = steady_queues.at(index).placement == QueuePlacement::spread;
        if (!is_spread || (number + index) % intervals_per_spread_send == 0)
          send(queues[index], index, number);
      }
      std::this_thread::sleep_for(send_interval);
    }
    while (pending_ != 0) std::this_thread::sleep_for(send_interval);
  }

 private:
  void send(const Queue& queue, std::size_t index, std::uint64_t number) {
    SendOptions options;
    if (steady_queues.at(index).type == QueueType::fifo) options.group_id = plan_.name();
    if (plan_.impatient) options.timeout = number % 5 == 0 ? 250ms : 2000ms;
    const history::BodyTag tag{plan_.producer_for(index), number};
    const auto offset = static_cast<off_t>(index * sizeof(std::int64_t));
    ++pending_;
    queue.send_async(history::make_body(tag), options,
                     [this, offset, begun = begin_send(recorder_, queue, tag)](const Result<Sent>& sent) {
                       end_send(recorder_, begun, sent);
                       if (sent && ::pwrite(progress_, &begun.start_us, sizeof begun.start_us, offset) < 0)
                         std::perror("cannot write the progress file");
                       --pending_;
                     });
  }

  const ClientPlan& plan_;
  Recorder& recorder_;
  const int progress_;
  std::atomic<std::size_t> pending_ = 0;
};

/// Until a signal. With `rejects`, every third batch is dead-lettered.
void consume(Recorder& recorder, const Queue& queue, bool rejects) {
  for (std::uint64_t round = 1; !was_signalled(); ++round) {
    const Kind kind = rejects && round % 3 == 0 ? Kind::reject : Kind::erase;
    settle_batch(recorder, queue, receive_batch(recorder, queue, 100ms), kind);
    std::this_thread::sleep_for(10 * send_interval);
  }
}

void run_steady_load(const ClientPlan& plan, Recorder& recorder, Client& client) {
  std::vector<Queue> queues;
  for (const SteadyQueue& queue : steady_queues) queues.push_back(client.open_queue(queue.name).value());
  const Queue dead = client.open_queue(dead_queue).value();
  catch_signals();
  std::vector<std::jthread> consumers;
  consumers.emplace_back([&] { consume(recorder, dead, false); });
  for (std::size_t index = 0; index < queues.size(); ++index) {
    consumers.emplace_back(
        [&, index] { consume(recorder, queues[index], *steady_queues.at(index).dead_letter_queue != '\0'); });
  }
  PipelinedProducer(plan, recorder).run(queues);
}

void run_bulk_load(const ClientPlan& plan, Recorder& recorder, const Queue& queue) {
  for (std::uint64_t number = 1; number <= plan.bulk_count; ++number) {
    const history::BodyTag tag{plan.producer, number};
    const std::string body = history::make_body(tag, plan.bulk_bytes);
    const Operation begun = begin_send(recorder, queue, tag);
    const Result<Sent> sent = queue.send(body);
    end_send(recorder, begun, sent);
    sent.value();
  }
}

Client log_in(const ClientPlan& plan) {
  const ClientOptions options{.credentials = {.user = "app", .key_file = "app.key"},
                              .tls = {.authority_file = "authority.crt"},
                              .observer = std::make_shared<LogToStderr>()};
  // The client is to begin at its first address, where the new user may arrive a moment late.
  holds_within(10s, [&] { return Client::connect({plan.addresses.front()}, options).has_value(); });
  return Client::connect(plan.addresses, options).value();
}

bool create_queues(QueueService& owner) {
  const auto create = [&](const SteadyQueue& queue) {
    return owner
        .create_queue(queue.name, {.type = queue.type,
                                   .partitions = queue.partitions,
                                   .visibility_timeout = lease_time,
                                   .dead_letter_queue = queue.dead_letter_queue,
                                   .deduplication_scope = DeduplicationScope::group,
                                   .placement = queue.placement})
        .has_value();
  };
  return owner.configure_shards({.replicas_per_peer = 3}) &&
         create({dead_queue, QueueType::standard, QueuePlacement::spread, 1}) &&
         std::ranges::all_of(steady_queues, create) &&
         owner.create_queue(bulk_queue, {.max_message_size = limits::max_message_size_max,
                                         .visibility_timeout = lease_time});
}

}  // namespace

std::vector<std::string> ClientPlan::command() const {
  std::vector<std::string> words{"/proc/self/exe",
                                 "client",
                                 fmt::format("--producer={}", producer),
                                 fmt::format("--impatient={}", impatient),
                                 fmt::format("--bulk-count={}", bulk_count),
                                 fmt::format("--bulk-bytes={}", bulk_bytes)};
  words.insert(words.end(), addresses.begin(), addresses.end());
  return words;
}

int run_client(int count, char** arguments) {
  ClientPlan plan;
  CLI::App app("A client of the partition soak.");
  app.add_option("--producer", plan.producer)->required();
  app.add_option("--impatient", plan.impatient);
  app.add_option("--bulk-count", plan.bulk_count);
  app.add_option("--bulk-bytes", plan.bulk_bytes);
  app.add_option("addresses", plan.addresses)->required();
  app.parse(count, arguments);

  Recorder recorder(plan.name() + ".history", plan.producer);
  Client client = log_in(plan);
  if (plan.bulk_count != 0) {
    run_bulk_load(plan, recorder, client.open_queue(bulk_queue).value());
  } else {
    run_steady_load(plan, recorder, client);
  }
  client.close().value();
  return EXIT_SUCCESS;
}

void prepare_workload(QueueService& owner, const std::string& directory) {
  const std::string key = create_login_key(directory + "/app.key").value();
  // A busy machine can cause an election even now, so each step is repeated until it is in effect.
  wait_until("the user and the queues exist", [&] {
    const Result<void> added = owner.add_user("app", {.keys = {key}});
    return (added || added.error() == errc::user_exists) && owner.grant("app", "*", Right::send) &&
           owner.grant("app", "*", Right::receive) && create_queues(owner);
  });
}

std::int64_t last_acknowledged_us(const std::string& directory, const ClientPlan& client, std::size_t queue) {
  std::int64_t time = 0;
  std::ifstream(directory + "/" + client.name() + ".progress")
      .seekg(static_cast<std::streamoff>(queue * sizeof time))
      .read(reinterpret_cast<char*>(&time), sizeof time);
  return time;
}

void drain_queues(QueueService& owner, const std::string& directory) {
  Recorder recorder(directory + "/drain.history", 0);
  std::vector<const char*> names;
  for (const SteadyQueue& queue : steady_queues) names.push_back(queue.name);
  names.insert(names.end(), {dead_queue, bulk_queue});
  for (const char* name : names) {
    const Queue queue = owner.open_queue(name).value();
    int empty_polls = 0;
    wait_until(fmt::format("queue {} is empty", name), [&] {
      for (std::vector<Delivery> batch;
           !was_signalled() && !(batch = receive_batch(recorder, queue, 0ms)).empty();) {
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
