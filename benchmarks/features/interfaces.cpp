// The calls that each interface makes for a job.

#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <memory>
#include <nlohmann/json.hpp>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/features/job.hpp"
#include "benchmarks/http/measure.hpp"
#include "benchmarks/http/sqs_client.hpp"
#include "benchmarks/support/child.hpp"
#include "peerq.h"
#include "peerq/client.hpp"
#include "peerq/http.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::features {

namespace {

using namespace std::chrono_literals;

double cpu_seconds(clockid_t clock) {
  timespec time{};
  ::clock_gettime(clock, &time);
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
}

template <class Work>
Cost cost_of(const Work& work) {
  const double cpu_before = cpu_seconds(CLOCK_PROCESS_CPUTIME_ID);
  const auto begin = Clock::now();
  work();
  return {seconds_since(begin), cpu_seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu_before};
}

/// `send` sends the messages from `first` to before `end`. `receive` settles up to a batch as the feature
/// demands, and `list` reads the next page; both return the number of messages.
template <class Caller>
void make_calls(Caller& caller, const Job& job) {
  const Feature feature = job.feature;
  if (feature != Feature::consume && feature != Feature::transaction && feature != Feature::list) {
    for (std::size_t first = 0; first < job.count; first += job.batch)
      caller.send(first, std::min(first + job.batch, job.count));
    if (feature != Feature::fifo) return;
  }
  for (std::size_t left = job.count; left > 0;) {
    const std::size_t wanted = std::min(job.batch, left);
    const std::size_t count = feature == Feature::list ? caller.list(wanted) : caller.receive(wanted);
    require(count > 0, "a message was lost");
    left -= count;
  }
}

template <class Caller, class... Arguments>
Cost cost_of_calls(const Job& job, Arguments&... arguments) {
  Caller caller(job, arguments...);
  return cost_of([&] { make_calls(caller, job); });
}

class CppCaller {
 public:
  CppCaller(const Job& job, QueueService& service) : job_(job), service_(service) {
    if (job.feature == Feature::topic) {
      topic_ = service.open_topic(job.target).value();
    } else {
      queue_ = service.open_queue(job.target).value();
    }
  }

  void send(std::size_t first, std::size_t end) {
    if (job_.feature == Feature::request) return request(job_.bodies[first]);
    std::vector<Message> messages;
    messages.reserve(end - first);
    for (std::size_t i = first; i < end; ++i) {
      SendOptions& options = messages.emplace_back(Message{.body = job_.bodies[i]}).options;
      if (job_.feature == Feature::fifo) options.group_id = job_.labels[i];
      if (job_.feature == Feature::topic) options.subject = job_.labels[i];
      if (job_.feature == Feature::unique) options.unique_key = job_.labels[i];
    }
    if (topic_) {
      all_succeeded(topic_->publish_each(messages)).value();
    } else {
      all_succeeded(queue_->send_each(messages)).value();
    }
  }

  std::size_t receive(std::size_t wanted) {
    const auto received = queue_->receive({.max_messages = static_cast<std::uint32_t>(wanted)}).value();
    if (job_.feature == Feature::transaction) {
      Transaction step;
      for (const Delivery& one : received) step.erase(one).send(*queue_, std::string(one.body()));
      service_.transact(step).value();
    } else {
      all_succeeded(queue_->erase(received)).value();
    }
    return received.size();
  }

  std::size_t list(std::size_t wanted) {
    const auto status = job_.status == "ready" ? MessageStatus::ready : MessageStatus::delayed;
    const ListPage page = queue_->list({.status = status, .after = after_, .max_messages = wanted}).value();
    after_ = page.next.value_or(0);
    return page.messages.size();
  }

 private:
  void request(const std::string& body) {
    const Sent sent = queue_->send_request(body, {.message = {.priority = 9}, .timeout = 1min}).value();
    queue_->receive().value().at(0).done("done").value();
    require(queue_->outcome(sent.id).value().ok(), "a request failed");
  }

  const Job& job_;
  QueueService& service_;
  std::optional<Queue> queue_;
  std::optional<Topic> topic_;
  std::uint64_t after_ = 0;
};

void check_c(int code) {
  if (code != PEERQ_OK) throw CannotMeasure(std::string("a C call failed: ") + peerq_code_name(code));
}

template <class Handle>
using Owned = std::unique_ptr<Handle, void (*)(Handle*)>;

/// Calls a function whose last parameters are a new handle and the error.
template <class Handle, class Function, class... Arguments>
Owned<Handle> create(void (*free)(Handle*), Function function, Arguments... arguments) {
  Handle* handle = nullptr;
  const int code = function(arguments..., &handle, nullptr);
  Owned<Handle> owned(handle, free);
  check_c(code);
  return owned;
}

Owned<peerq_options> c_options(std::initializer_list<std::pair<const char*, std::string>> values) {
  auto options = create(peerq_options_free, peerq_options_new);
  for (const auto& [name, value] : values)
    check_c(peerq_options_set(options.get(), name, value.c_str(), nullptr));
  return options;
}

class CCaller {
 public:
  explicit CCaller(const Job& job)
      : job_(job), service_(create(peerq_service_free, peerq_open, job.directory().c_str(), nullptr)) {
    if (job.feature == Feature::topic) {
      topic_ = create(peerq_topic_free, peerq_open_topic, service_.get(), job.target.c_str());
    } else {
      queue_ = create(peerq_queue_free, peerq_open_queue, service_.get(), job.target.c_str());
    }
  }

  void send(std::size_t first, std::size_t end) {
    if (job_.feature == Feature::request) return request(job_.bodies[first]);
    const char* label = job_.feature == Feature::fifo ? "group_id" : "unique_key";
    if (topic_) label = "subject";
    std::vector<const void*> bodies;
    std::vector<std::size_t> sizes;
    std::vector<Owned<peerq_options>> owned;
    std::vector<const peerq_options*> each;
    for (std::size_t i = first; i < end; ++i) {
      bodies.push_back(job_.bodies[i].data());
      sizes.push_back(job_.bodies[i].size());
      if (job_.feature != Feature::send) owned.push_back(c_options({{label, job_.labels[i]}}));
      each.push_back(owned.empty() ? nullptr : owned.back().get());
    }
    const auto send_with = [&](auto function, auto* target) {
      create(peerq_results_free, function, target, bodies.data(), sizes.data(), each.data(), end - first,
             nullptr);
    };
    if (topic_) return send_with(peerq_publish_batch, topic_.get());
    send_with(peerq_send_batch, queue_.get());
  }

  std::size_t receive(std::size_t wanted) {
    const auto results = create(peerq_results_free, peerq_receive_batch, queue_.get(),
                                c_options({{"max_messages", std::to_string(wanted)}}).get());
    const std::size_t count = peerq_results_count(results.get());
    std::vector<peerq_message*> messages(count);
    std::vector<const void*> bodies(count);
    std::vector<std::size_t> sizes(count);
    check_c(peerq_results_borrow_messages(results.get(), count, messages.data(), bodies.data(), sizes.data(),
                                          nullptr));
    if (job_.feature != Feature::transaction) {
      check_c(peerq_settle_batch(messages.data(), count, PEERQ_ACK, nullptr, nullptr, nullptr));
      return count;
    }
    const auto step = create(peerq_transaction_free, peerq_transaction_new, service_.get());
    for (std::size_t i = 0; i < count; ++i) {
      check_c(peerq_transaction_ack(step.get(), messages[i], nullptr));
      check_c(peerq_transaction_send(step.get(), queue_.get(), bodies[i], sizes[i], nullptr, nullptr));
    }
    check_c(peerq_transaction_commit(step.get(), nullptr, nullptr, nullptr));
    return count;
  }

  std::size_t list(std::size_t wanted) {
    const auto options =
        c_options({{"status", job_.status}, {"after", after_}, {"max_messages", std::to_string(wanted)}});
    const auto page = create(peerq_record_free, peerq_queue_list, queue_.get(), options.get());
    if (const char* const next = peerq_record_get(page.get(), "next", nullptr)) after_ = next;
    std::size_t count = 0;
    while (peerq_record_get(peerq_record_item(page.get(), "messages", count), "body", nullptr) != nullptr)
      ++count;
    return count;
  }

 private:
  void request(const std::string& body) {
    std::array<char, PEERQ_ID_SIZE> id{};
    check_c(peerq_send_request(queue_.get(), body.data(), body.size(),
                               c_options({{"priority", "9"}, {"timeout", "1m"}}).get(), id.data(), nullptr));
    const auto message = create(peerq_message_free, peerq_receive, queue_.get(), nullptr);
    check_c(peerq_settle(message.get(), PEERQ_DONE, c_options({{"result", "done"}}).get(), nullptr));
    const auto outcome = create(peerq_record_free, peerq_outcome, queue_.get(), id.data(), nullptr);
    require(std::string_view(peerq_record_get(outcome.get(), "kind", nullptr)) == "done", "a request failed");
  }

  const Job& job_;
  Owned<peerq_service> service_;
  Owned<peerq_queue> queue_{nullptr, peerq_queue_free};
  Owned<peerq_topic> topic_{nullptr, peerq_topic_free};
  std::string after_ = "0";
};

/// Encodes the messages beforehand and checks no MD5 sums, so that its own work is little more than signing.
class SqsFeatureCaller {
 public:
  SqsFeatureCaller(const Job& job, const std::string& address)
      : connection_(address),
        signer_(address, job.key),
        url_(fmt::format("{}/000000000000/{}", address, job.target)) {
    const auto run = Clock::now().time_since_epoch().count();
    for (std::size_t i = 0; i < job.count; ++i) {
      nlohmann::json entry{{"Id", std::to_string(i)}, {"MessageBody", job.bodies[i]}};
      if (job.feature == Feature::topic)
        entry["MessageAttributes"]["peerq.subject"] = {{"DataType", "String"},
                                                       {"StringValue", job.labels[i]}};
      if (job.feature == Feature::fifo) {
        entry["MessageGroupId"] = job.labels[i];
        entry["MessageDeduplicationId"] = fmt::format("{}-{}", i, run);
      }
      entries_.push_back(entry.dump());
    }
  }

  void send(std::size_t first, std::size_t end) {
    call_batch("SendMessageBatch", std::span(entries_).subspan(first, end - first));
  }

  std::size_t receive(std::size_t wanted) {
    const auto response = call("ReceiveMessage", fmt::format(R"("MaxNumberOfMessages":{})", wanted));
    std::vector<std::string> entries;
    for (const std::string_view receipt : json_strings(response, "ReceiptHandle"))
      entries.push_back(fmt::format(R"({{"Id":"{}","ReceiptHandle":"{}"}})", entries.size(), receipt));
    call_batch("DeleteMessageBatch", entries);
    return entries.size();
  }

  static std::size_t list(std::size_t) { throw CannotMeasure("SQS cannot list messages"); }

 private:
  std::string_view call(std::string_view action, std::string_view members) {
    connection_.write(signer_.request(action, fmt::format(R"({{"QueueUrl":"{}",{}}})", url_, members)));
    return connection_.read();
  }

  void call_batch(std::string_view action, std::span<const std::string> entries) {
    std::string members = R"("Entries":[)";
    for (const std::string& entry : entries) members.append(entry).append(",");
    members.back() = ']';
    require(!call(action, members).contains("SenderFault"), "an entry of a batch failed");
  }

  HttpConnection connection_;
  SqsSigner signer_;
  std::string url_;
  std::vector<std::string> entries_;
};

/// Runs the tool with the job's bodies as its input. This process reads its output from a pipe.
void add_tool_cost(const Job& job, const std::vector<std::string>& arguments, std::size_t lines, Cost& cost) {
  std::vector<std::string> command{"sh",        "-c",    R"(exec "$@" <"$0")", job.folder / "bodies",
                                   tool_path(), "--dir", job.directory(),      "--json"};
  command.insert(command.end(), arguments.begin(), arguments.end());
  const auto begin = Clock::now();
  const ChildEnd end = run_program(command);
  cost.seconds += seconds_since(begin);
  cost.cpu_seconds += end.cpu_seconds;
  require(end.status == 0 && static_cast<std::size_t>(std::ranges::count(end.output, '\n')) == lines,
          "the tool failed, or did not print a line for each message");
}

}  // namespace

Cost run_with_node(const Job& job) {
  Node node = Node::open({.data_dir = job.directory()}).value();
  return cost_of_calls<CppCaller>(job, node);
}

Cost run_with_new_node(const Job& job) {
  return cost_of([&] { run_with_node(job); });
}

Cost run_with_client(const Job& job) {
  Client client = Client::open({.data_dir = job.directory()}).value();
  return cost_of_calls<CppCaller>(job, client);
}

Cost run_with_c(const Job& job) { return cost_of_calls<CCaller>(job); }

Cost run_with_python(const Job& job) {
  const Figures figures = run_for_figures(everyday::python_command(
      "python_features.py", {feature_names.at(static_cast<std::size_t>(job.feature)), job.folder, job.target,
                             job.status, std::to_string(job.count), std::to_string(job.batch)}));
  return {need(figures, "seconds"), need(figures, "cpu_seconds")};
}

/// A command chooses its own batches, and takes one group, subject or key, so `unique` is a single message.
Cost run_with_tool(const Job& job) {
  Cost cost;
  const auto run = [&](const std::vector<std::string>& words) { add_tool_cost(job, words, job.count, cost); };
  const std::string count = std::to_string(job.count);
  if (job.feature == Feature::send) run({"send", job.target});
  if (job.feature == Feature::fifo) run({"send", job.target, "--group", job.labels[0]});
  if (job.feature == Feature::topic) run({"publish", job.target, "--subject", job.labels[0]});
  if (job.feature == Feature::unique) run({"send", job.target, "--unique-key", job.labels[0]});
  if (job.feature == Feature::list) run({"list", job.target, "--state", job.status, "--count", count});
  if (job.feature == Feature::fifo || job.feature == Feature::consume)
    run({"receive", job.target, "--count", count});
  return cost;
}

Cost run_with_sqs(const Job& job) {
  Node node = Node::open({.data_dir = job.directory()}).value();
  const HttpServer server = HttpServer::start(node, {"http://127.0.0.1:0"}, {.sqs_topics = true}).value();
  SqsFeatureCaller caller(job, server.addresses().front());
  const double own_before = cpu_seconds(CLOCK_THREAD_CPUTIME_ID);
  Cost cost = cost_of([&] { make_calls(caller, job); });
  cost.cpu_seconds -= cpu_seconds(CLOCK_THREAD_CPUTIME_ID) - own_before;
  return cost;
}

}  // namespace peerq::bench::features
