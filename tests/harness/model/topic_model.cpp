#include "harness/model/topic_model.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "peerq/testkit/node.hpp"
#include "support/random.hpp"

namespace peerq::model {

namespace {

/// The name and options of a subscriber.
struct SubscriberKind {
  const char* name = "";
  std::size_t capacity = 1'000;
  Overflow overflow = Overflow::reject;
  DeduplicationMode mode = DeduplicationMode::window;
};

constexpr std::array<SubscriberKind, 6> subscriber_kinds{
    {{"plain"},
     {"rejects", 4},
     {"drops", 4, Overflow::drop_oldest},
     {"first", 5, Overflow::reject, DeduplicationMode::keep_first},
     {"last", 5, Overflow::reject, DeduplicationMode::keep_last},
     {"last-roomy", 1'000, Overflow::reject, DeduplicationMode::keep_last}}};

struct ReferenceSubscriber {
  SubscriberKind kind = {};
  /// The body and deduplication id of each message, oldest first.
  std::deque<std::pair<std::string, std::string>> messages = {};
  /// Every id that it has accepted. No run outlasts the deduplication window.
  std::set<std::string> seen = {};

  /// Returns false for a duplicate. The queue may exceed its capacity.
  bool store(const Message& message) {
    const SendOptions& options = message.options;
    const bool uses_key = kind.mode != DeduplicationMode::window && !options.unique_key.empty();
    const std::string& id = uses_key ? options.unique_key : options.deduplication_id;
    if (!id.empty()) {
      const auto holds_id = [&id](const auto& stored) { return stored.second == id; };
      if (kind.mode == DeduplicationMode::window && !seen.insert(id).second) return false;
      if (kind.mode == DeduplicationMode::keep_first && std::ranges::any_of(messages, holds_id)) return false;
      std::erase_if(messages, holds_id);
    }
    messages.emplace_back(message.body, id);
    if (is_overfull() && kind.overflow == Overflow::drop_oldest) messages.pop_front();
    return true;
  }

  bool is_overfull() const { return messages.size() > kind.capacity; }
};

struct ReferenceTopic {
  /// The prefixes of each subscriber.
  std::map<std::string, std::vector<std::string>> subscribers = {};
  TopicStatistics counters = {};
};

struct TopicReference {
  std::map<std::string, ReferenceTopic> topics;
  std::map<std::string, ReferenceSubscriber> queues;

  /// The caller takes the change back if `is_overfull`.
  Published publish(const std::string& name, const Message& message) {
    ReferenceTopic& topic = topics.at(name);
    const auto matches = [&](const std::string& prefix) {
      return message.options.subject.starts_with(prefix);
    };
    std::uint32_t matched = 0;
    std::uint32_t stored = 0;
    for (const auto& [queue, prefixes] : topic.subscribers) {
      if (!prefixes.empty() && std::ranges::none_of(prefixes, matches)) continue;
      ++matched;
      if (queues.at(queue).store(message)) ++stored;
    }
    ++topic.counters.published;
    if (matched == 0) ++topic.counters.unmatched;
    return {.queues = matched, .deduplicated = matched > 0 && stored == 0};
  }

  bool is_overfull() const {
    return std::ranges::any_of(queues, [](const auto& queue) { return queue.second.is_overfull(); });
  }

  /// Everything that a caller can see.
  std::string text() const {
    std::string out;
    for (const auto& [name, topic] : topics) {
      out += fmt::format("\n  topic {}: {} published, {} unmatched, {}", name, topic.counters.published,
                         topic.counters.unmatched, topic.subscribers);
    }
    for (const auto& [name, queue] : queues) {
      out += fmt::format("\n  queue {}:", name);
      for (const auto& [body, id] : queue.messages) out += " " + body;
    }
    return out;
  }
};

TopicReference observe_topics(Node& node) {
  TopicReference out;
  for (const TopicDescription& description : node.list_topics().value()) {
    ReferenceTopic& topic = out.topics[description.name];
    topic.counters = node.open_topic(description.name).value().statistics().value();
    for (const Subscription& one : description.subscriptions) topic.subscribers[one.queue] = one.subjects;
  }
  for (const QueueDescription& description : node.list_queues().value()) {
    ReferenceSubscriber& queue = out.queues[description.name];
    const ListPage page = node.open_queue(description.name).value().list({.max_messages = 1'000}).value();
    for (const MessageSummary& message : page.messages) queue.messages.emplace_back(message.body, "");
  }
  return out;
}

std::string text_of_publish(const Result<Published>& result) {
  if (!result) return fmt::format("[{}]", name_of(result.error().code));
  return fmt::format("[{} queues{}]", result->queues, result->deduplicated ? ", duplicate" : "");
}

class TopicModelRun {
 public:
  explicit TopicModelRun(std::uint64_t seed) : dice_(seed), simulation_({.seed = seed}) { open(); }

  const TopicModelResult& result() const noexcept { return result_; }

  /// Returns what differs afterwards, or an empty text.
  std::string step() {
    const TopicReference before = reference_;
    Call call = draw_call();
    if (reference_.is_overfull()) {
      reference_ = before;
      call.expected = "queue_full";
    }
    if (call.expected.contains("queue_full")) ++result_.refused;
    const bool crashes = dice_.chance(8);
    if (crashes) crash_soon();
    std::string answer;
    bool is_interrupted = false;
    try {
      call.make(answer);
    } catch (const BadResult& bad) {
      answer = name_of(bad.error().code);
      is_interrupted = crashes && bad.error() != errc::queue_full;
    }
    call.make = nullptr;  // Its handles must not outlive the process.
    if (crashes) restart();

    const std::string found = observe_topics(*node_).text();
    if (is_interrupted) {
      ++result_.interrupted;
      if (found == before.text()) reference_ = before;
    }
    if (found == reference_.text() && (is_interrupted || answer == call.expected)) return {};
    return fmt::format("{}\nbefore:{}\nexpected: {}{}\nfound: {}{}", call.name, before.text(), call.expected,
                       reference_.text(), answer, found);
  }

 private:
  /// A call that has been applied to the reference, and not yet to the node.
  struct Call {
    std::string name = {};
    /// Makes the call and describes its result, if it has one. Throws `BadResult`.
    std::function<void(std::string& answer)> make = {};
    std::string expected = {};
  };

  void open() { node_.emplace(testkit::open_node(simulation_).value()); }

  void crash_soon() {
    simulation_.scheduler().after(Microseconds(dice_.below(3'000)), [this] {
      if (dice_.chance(50)) {
        simulation_.cut_power();
      } else {
        simulation_.kill();
      }
    });
  }

  void restart() {
    simulation_.run_for(Milliseconds(4));
    node_.reset();
    simulation_.boot();
    open();
  }

  Call draw_call() {
    const std::string name = dice_.pick({"orders", "users"});
    if (!reference_.topics.contains(name)) return declare_topic(name);
    const Topic topic = node_->open_topic(name).value();
    const SubscriberKind& kind = dice_.any_of(subscriber_kinds);
    const std::uint64_t choice = dice_.below(100);
    if (choice < 35) return publish(topic);
    if (choice < 45 || !reference_.queues.contains(kind.name)) return subscribe(topic, kind);
    if (choice < 50) return unsubscribe(topic, kind.name);
    if (choice < 51) return delete_topic(name);
    if (choice < 53) return delete_queue(kind.name);
    const Queue queue = node_->open_queue(kind.name).value();
    return choice < 63 ? transact(queue) : consume(queue);
  }

  /// The ids change slowly, so that a queue with a window keeps accepting some.
  Message draw_message() {
    ++messages_;
    Message out;
    out.options.subject = dice_.pick({"", "a", "a.x", "a.y", "b.x"});
    if (dice_.chance(60)) out.options.deduplication_id = std::to_string(messages_ / 16 + dice_.below(3));
    out.body = fmt::format("{}/{}/{}", messages_, out.options.subject, out.options.deduplication_id);
    if (messages_ % 3 == 0) std::swap(out.options.unique_key, out.options.deduplication_id);
    return out;
  }

  Call declare_topic(const std::string& name) {
    reference_.topics[name] = {};
    return {"declare " + name, [this, name](std::string&) { node_->declare_topic(name).value(); }};
  }

  Call delete_topic(const std::string& name) {
    reference_.topics.erase(name);
    return {"delete " + name, [this, name](std::string&) { node_->delete_topic(name).value(); }};
  }

  Call delete_queue(const std::string& name) {
    reference_.queues.erase(name);
    for (auto& topic : reference_.topics) topic.second.subscribers.erase(name);
    return {"delete " + name, [this, name](std::string&) { node_->delete_queue(name).value(); }};
  }

  Call subscribe(const Topic& topic, const SubscriberKind& kind) {
    SubscribeOptions options{.resubscribe = Resubscribe::replace};
    options.queue.max_messages = kind.capacity;
    options.queue.overflow = kind.overflow;
    options.queue.deduplication_window = std::chrono::hours(24);
    options.queue.deduplication_mode = kind.mode;
    for (const char* prefix : {"a", "a.x", "b."}) {
      if (dice_.chance(35)) options.subjects.emplace_back(prefix);
    }
    reference_.queues[kind.name].kind = kind;
    reference_.topics.at(topic.name()).subscribers[kind.name] = options.subjects;
    return {fmt::format("subscribe {} to {}", kind.name, topic.name()),
            [topic, kind, options](std::string&) { topic.subscribe(kind.name, options).value(); }};
  }

  Call unsubscribe(const Topic& topic, const std::string& queue) {
    const bool existed = reference_.topics.at(topic.name()).subscribers.erase(queue) != 0;
    return {
        fmt::format("unsubscribe {} from {}", queue, topic.name()),
        [topic, queue](std::string& answer) { answer = fmt::to_string(topic.unsubscribe(queue).value()); },
        fmt::to_string(existed)};
  }

  Call publish(const Topic& topic) {
    const BatchOptions options{.atomic = dice_.chance(40)};
    Call call{fmt::format("publish to {}{}:", topic.name(), options.atomic ? " atomically" : "")};
    std::vector<Message> messages(1 + dice_.below(3));
    for (Message& message : messages) {
      message = draw_message();
      call.name += " " + message.body;
      const TopicReference before = reference_;
      Result<Published> expected = reference_.publish(topic.name(), message);
      if (!options.atomic && reference_.is_overfull()) {
        reference_ = before;
        expected = Error(errc::queue_full);
      }
      call.expected += text_of_publish(expected);
    }
    call.make = [topic, messages, options](std::string& answer) {
      for (const auto& one : topic.publish_each(messages, options).value()) answer += text_of_publish(one);
    };
    return call;
  }

  /// Sends to the queue and publishes to every topic, so that a subscriber can get several messages.
  Call transact(const Queue& queue) {
    Transaction transaction;
    Message message = draw_message();
    std::string description = fmt::format("transact: {} to {}", message.body, queue.name());
    // Only a topic passes a key to a queue that has no use for it (S109).
    if (reference_.queues.at(queue.name()).kind.mode == DeduplicationMode::window)
      message.options.unique_key.clear();
    transaction.send(queue, message.body, message.options);
    reference_.queues.at(queue.name()).store(message);
    for (const auto& [name, topic] : reference_.topics) {
      message = draw_message();
      description += fmt::format(", {} to {}", message.body, name);
      transaction.publish(node_->open_topic(name).value(), message.body, message.options);
      reference_.publish(name, message);
    }
    return {description, [this, transaction](std::string&) { node_->transact(transaction).value(); }};
  }

  Call consume(const Queue& queue) {
    const auto count = dice_.pick<std::uint32_t>({1, 3, 100});
    Call call{"consume from " + queue.name()};
    auto& messages = reference_.queues.at(queue.name()).messages;
    for (std::uint32_t i = 0; i < count && !messages.empty(); ++i) {
      call.expected += " " + messages.front().first;
      messages.pop_front();
    }
    call.make = [queue, count](std::string& answer) {
      for (const Delivery& delivery : queue.receive_and_delete({.max_messages = count}).value())
        answer += fmt::format(" {}", delivery.body());
    };
    return call;
  }

  test::Random dice_;
  testkit::Simulation simulation_;
  std::optional<Node> node_;
  TopicReference reference_;
  std::uint64_t messages_ = 0;
  TopicModelResult result_;
};

}  // namespace

TopicModelResult run_topic_model(std::uint64_t seed, std::uint64_t steps) {
  TopicModelRun run(seed);
  for (std::uint64_t step = 1; step <= steps; ++step) {
    std::string difference;
    try {
      difference = run.step();
    } catch (const BadResult& bad) {
      difference = bad.what();
    }
    if (!difference.empty()) return {fmt::format("topics, seed {}, step {}: {}", seed, step, difference)};
  }
  return run.result();
}

}  // namespace peerq::model
