// The http suite: the SQS API against the native client, the memory of long polls, the cost of metrics, and
// the dashboard with many queues or dead letters.

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <future>
#include <set>

#include "benchmarks/http/dashboard_case.hpp"
#include "benchmarks/http/dead_letter_cases.hpp"
#include "benchmarks/http/measure.hpp"
#include "benchmarks/http/metrics_cases.hpp"
#include "benchmarks/http/served_queue.hpp"
#include "benchmarks/http/sqs_client.hpp"
#include "benchmarks/suites/crowd.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t sqs_batch = 10;
constexpr std::size_t sqs_callers = 16;

/// A caller with a connection of its own, as each concurrent call of an SDK has.
class SqsCaller {
 public:
  SqsCaller(const ServedQueue& served, std::size_t body_bytes)
      : connection_(served.http_address()),
        signer_(served.http_address(), served.key()),
        url_(served.queue_url()),
        body_(body_bytes, 'b') {}

  void send_batch() { call_batch("SendMessageBatch", "MessageBody", {sqs_batch, body_}); }

  /// Receives and deletes up to `wanted` messages, and returns their number.
  std::size_t consume(std::size_t wanted) {
    const std::string_view response = call(
        "ReceiveMessage",
        fmt::format(R"({{"QueueUrl":"{}","MaxNumberOfMessages":{},"WaitTimeSeconds":20}})", url_, wanted));
    const auto bodies = json_strings(response, "Body");
    require(!bodies.empty(), "a message was lost");
    for (const std::string_view body : bodies) require(body == body_, "a message was altered");
    call_batch("DeleteMessageBatch", "ReceiptHandle", json_strings(response, "ReceiptHandle"));
    return bodies.size();
  }

 private:
  std::string_view call(std::string_view action, std::string_view parameters) {
    connection_.write(signer_.request(action, parameters));
    return connection_.read();
  }

  void call_batch(std::string_view action, std::string_view member,
                  const std::vector<std::string_view>& values) {
    std::string parameters = fmt::format(R"({{"QueueUrl":"{}","Entries":[)", url_);
    for (std::size_t i = 0; i < values.size(); ++i) {
      parameters.append(i == 0 ? "" : ",").append(R"({"Id":")").append(std::to_string(i));
      parameters.append(R"(",")").append(member).append(R"(":")").append(values[i]).append(R"("})");
    }
    const std::string_view response = call(action, parameters.append("]}"));
    if (response.contains("SenderFault")) {
      throw CannotMeasure(fmt::format("an entry of a batch failed: {}", response));
    }
  }

  HttpConnection connection_;
  SqsSigner signer_;
  std::string url_;
  std::string body_;
};

/// The same calls with the native client. All callers share its one connection.
class NativeCaller {
 public:
  NativeCaller(const ServedQueue& served, std::size_t body_bytes)
      : queue_(served.queue()), batch_(sqs_batch, Message{.body = std::string(body_bytes, 'b')}) {}

  void send_batch() {
    for (const auto& sent : queue_.send_each(batch_).value()) require(sent.has_value(), "a send failed");
  }

  std::size_t consume(std::size_t wanted) {
    const auto deliveries =
        queue_.receive({.max_messages = static_cast<std::uint32_t>(wanted), .wait = 20s}).value();
    require(!deliveries.empty(), "a message was lost");
    for (const auto& delivery : deliveries)
      require(delivery.body() == batch_[0].body, "a message was altered");
    for (const auto& deleted : queue_.erase(deliveries).value())
      require(deleted.has_value(), "a delete failed");
    return deliveries.size();
  }

 private:
  Queue queue_;
  std::vector<Message> batch_;
};

/// Each caller sends a batch and then consumes as many messages, over and over. Returns messages per second.
template <class Caller>
double cycle_rate(const ServedQueue& served, std::size_t body_bytes, std::size_t messages) {
  std::deque<Caller> callers;
  for (std::size_t i = 0; i < sqs_callers; ++i) callers.emplace_back(served, body_bytes);
  const std::uint64_t deleted_before = served.queue().statistics().value().deleted;
  const auto begin = Clock::now();
  std::vector<std::future<void>> running;
  for (Caller& caller : callers) {
    running.push_back(std::async(std::launch::async, [&caller, messages] {
      for (std::size_t cycle = 0; cycle < messages / sqs_callers / sqs_batch; ++cycle) {
        caller.send_batch();
        for (std::size_t left = sqs_batch; left > 0;) left -= caller.consume(left);
      }
    }));
  }
  for (auto& one : running) one.get();
  const double seconds = seconds_since(begin);
  require(served.queue().statistics().value().deleted - deleted_before == messages,
          "the queue counts another number of deletes than the callers");
  return static_cast<double>(messages) / seconds;
}

/// The SQS callers sign every request, but check no MD5 sums. Their bodies need no escaping, which is the
/// best case for JSON.
void run_sqs_lifecycle(Session& session, const std::string& size, std::size_t body_bytes) {
  const Case of{.suite = "http",
                .name = fmt::format("sqs-lifecycle/{}/batch={}", size, sqs_batch),
                .unit = "messages/s",
                .floor = "the native client over tcp",
                .target = 0.5};
  if (!session.begins(of.name)) return;
  const ServedQueue served(session.settings());
  const auto sized = [&](double (*rate)(const ServedQueue&, std::size_t, std::size_t)) {
    constexpr std::size_t step = sqs_callers * sqs_batch;
    constexpr std::size_t trial = 20 * step;
    const std::size_t messages = session.settings().count_for(rate(served, body_bytes, trial), step, trial);
    return [=, &served] { return rate(served, body_bytes, messages); };
  };
  session.report(of, alternate_rates(session.settings().rounds(), sized(cycle_rate<SqsCaller>),
                                     sized(cycle_rate<NativeCaller>)));
}

/// Sends a message for each waiting poll, and checks that each poll gets a different one.
void answer_polls(const Queue& queue, std::deque<HttpConnection>& polls) {
  constexpr std::size_t batch = 100;
  for (std::size_t first = 0; first < polls.size(); first += batch) {
    std::vector<Message> messages(std::min(batch, polls.size() - first));
    for (std::size_t i = 0; i < messages.size(); ++i) messages[i].body = std::to_string(first + i);
    for (const auto& sent : queue.send_each(messages).value()) require(sent.has_value(), "a send failed");
  }
  std::set<std::string> bodies;
  for (HttpConnection& poll : polls) {
    for (const std::string_view body : json_strings(poll.read(), "Body")) bodies.emplace(body);
  }
  require(bodies.size() == polls.size(), "a long poll did not get a message of its own");
}

/// The server's `VmRSS` while 10,000 connections each wait in a `ReceiveMessage`, in one round. Also reports
/// the peak, and the time to answer all.
void run_long_polls(Session& session) {
  constexpr std::size_t count = 10'000;
  constexpr double limit_mib = 200;
  const Case of{
      .suite = "http", .name = "long-polls/10k/memory", .unit = "MiB", .floor = "limit", .target = 1};
  if (!session.begins(of.name)) return;
  require(crowd_within_limits(count) == count, "10,000 long polls need a higher limit on open files");
  const ServedQueue served(session.settings());
  const double idle_mib = served.memory_mib("VmRSS");
  SqsSigner signer(served.http_address(), served.key());
  const std::string parameters =
      fmt::format(R"({{"QueueUrl":"{}","WaitTimeSeconds":20}})", served.queue_url());
  std::deque<HttpConnection> polls;
  while (polls.size() < count) {
    polls.emplace_back(served.http_address()).write(signer.request("ReceiveMessage", parameters));
  }
  // The server has caught up when a later poll has waited its full second.
  HttpConnection last(served.http_address());
  last.write(signer.request("ReceiveMessage",
                            fmt::format(R"({{"QueueUrl":"{}","WaitTimeSeconds":1}})", served.queue_url())));
  last.read();
  Rounds rounds(Kind::latency);
  rounds.add(served.memory_mib("VmRSS"), limit_mib);
  require(std::ranges::none_of(polls, &HttpConnection::is_readable), "a long poll did not wait");
  const auto begin = Clock::now();
  answer_polls(served.queue(), polls);
  const double answer_ms = seconds_since(begin) * 1'000;
  session.report(
      of, rounds,
      {{"idle_mib", idle_mib}, {"peak_mib", served.memory_mib("VmHWM")}, {"answer_all_ms", answer_ms}});
}

}  // namespace

void run_http_suite(Session& session) {
  run_sqs_lifecycle(session, "100B", 100);
  run_sqs_lifecycle(session, "1KiB", 1'024);
  run_long_polls(session);
  run_metrics_cases(session);
  run_dashboard_case(session);
  run_dead_letter_cases(session);
  session.finish_suite();
}

}  // namespace peerq::bench
