// The features suite: every feature through every interface, against the same calls of a `Node`.

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <map>
#include <set>

#include "benchmarks/features/job.hpp"
#include "benchmarks/http/measure.hpp"
#include "benchmarks/support/scratch.hpp"
#include "benchmarks/support/varied.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::features {

namespace {

struct Interface {
  const char* name;
  Cost (*run)(const Job& job);
  Cost (*floor)(const Job& job);
  double target;
  std::size_t batch_max;
  /// The names of the features that it lacks.
  std::string_view lacks = {};
};

constexpr Interface interfaces[] = {
    {"cpp", run_with_client, run_with_node, 0.7, 100},
    {"c", run_with_c, run_with_node, 0.7, 100},
    {"python", run_with_python, run_with_node, 0.2, 100},
    {"tool", run_with_tool, run_with_new_node, 0.2, 100, "transaction request"},
    {"sqs", run_with_sqs, run_with_node, 0.2, 10, "unique transaction request list"}};

struct BodySize {
  const char* name;
  std::size_t bytes;
  /// The messages of a job, and of a call.
  std::size_t count;
  std::size_t batch;
};

constexpr BodySize small_bodies{"100B", 100, 5'000, 100};
constexpr BodySize large_bodies{"256KiB", std::size_t{256} * 1'024, 24, 3};

/// Takes turns between a JSON document, European prose, Japanese, and a token after a quote. All are UTF-8
/// without line feeds, so that every interface can send them.
std::string varied_body(std::uint64_t number, std::size_t bytes) {
  static const std::array<std::vector<std::string_view>, 3> words{
      {{R"({"id":)", R"("name":"Ada",)", R"("path":"C:\\in",)", "1729,", "[0.25,-3],", R"("paid":true},)"},
       {"the ", "order ", "was shipped ", "to Zoë ", "in Málaga. ", "on Monday, ", "\t", "as agreed "},
       {"注文は", "月曜日に", "発送されました。", "東京", "、", "42"}}};
  const std::size_t kind = number % (words.size() + 1);
  std::string body = kind == words.size() ? "\"" : "";
  std::string id;
  for (std::uint64_t bits = mixed(number);; bits = mixed(bits)) {
    if (kind == words.size()) write_id(bits, id);
    const std::string_view word = kind == words.size() ? id : words[kind][bits % words[kind].size()];
    if (body.size() + word.size() > bytes) break;
    body += word;
  }
  body.resize(bytes, '.');
  return body;
}

/// One of 200 groups or subjects, or one of as many keys as there are messages, of which a third repeat.
std::string varied_label(Feature feature, std::uint64_t number, std::size_t count) {
  std::string id;
  write_id(~(mixed(number) % (feature == Feature::unique ? count : 200)), id);
  return feature == Feature::topic ? (id < "8" ? "paid." : "sent.") + id.substr(0, 6) : id;
}

void write_lines(const std::filesystem::path& path, const std::vector<std::string>& lines,
                 std::size_t count) {
  std::ofstream file(path);
  for (std::size_t i = 0; i < count; ++i) file << lines[i] << '\n';
  require(file.flush().good(), "cannot write the input of a job");
}

/// A directory whose standard, FIFO and unique queues each hold a backlog of small messages. No job changes
/// them: its own messages have a higher priority or other groups, and are removed afterwards.
class Backlog {
 public:
  Backlog(const Settings& settings, std::size_t depth) : folder_(settings.data, "features"), depth_(depth) {
    Node node = Node::open({.data_dir = (folder_ / "data").string()}).value();
    QueueDeclaration options{.max_message_size = 2 * large_bodies.bytes};
    const Topic topic = node.declare_topic("topic").value();
    topic.subscribe("paid", {.subjects = {"paid."}, .queue = options}).value();
    const Queue standard = topic.subscribe("standard", {.queue = options}).value();
    for (std::size_t i = 0; i < large_bodies.count; ++i)  // These are listed.
      standard.send(varied_body(i, large_bodies.bytes), {.delay = std::chrono::hours(24)}).value();
    fill(standard, nullptr, 1);
    options.deduplication_mode = DeduplicationMode::keep_last;
    fill(node.declare_queue("unique", options).value(), &SendOptions::unique_key, depth);
    const Queue fifo =
        node.declare_queue("fifo", {.type = QueueType::fifo, .max_message_size = options.max_message_size})
            .value();
    constexpr std::size_t groups = 100;
    for (const std::string& group : group_names(groups)) fifo.pause_group(group).value();
    fill(fifo, &SendOptions::group_id, groups);
    node.add_user("bench", {.password = "unused"}).value();
    node.grant("bench", "*", Right::send | Right::receive).value();
    key_ = node.add_access_key("bench").value();
  }

  Job make_job(Feature feature, const BodySize& size, const Settings& settings) const {
    const bool has_own_target =
        feature == Feature::fifo || feature == Feature::unique || feature == Feature::topic;
    Job job{.feature = feature,
            .folder = folder_.path(),
            .target = has_own_target ? feature_names.at(static_cast<std::size_t>(feature)) : "standard",
            .status = size.bytes == small_bodies.bytes ? "ready" : "delayed",
            .key = key_,
            .bodies = {},
            .labels = {},
            .count = settings.scaled(size.count / 6, size.count),
            .batch = feature == Feature::request ? 1 : size.batch};
    if (feature == Feature::request) job.count = std::min<std::size_t>(job.count, 100);
    if (feature == Feature::list) job.count = std::min(job.count, depth_);
    for (std::size_t i = 0; i < job.count; ++i) {
      job.bodies.push_back(varied_body(i, size.bytes));
      job.labels.push_back(varied_label(feature, i, job.count));
    }
    return job;
  }

  Cost run(Cost (*interface)(const Job&), const Job& job) const {
    if (job.feature == Feature::consume || job.feature == Feature::transaction) send_ahead(job);
    const Cost cost = interface(job);
    remove_messages_of(job);
    return cost;
  }

 private:
  void fill(const Queue& queue, std::string SendOptions::* label, std::size_t labels) {
    std::vector<Message> batch(1'000);
    for (std::size_t number = 0; number < depth_;) {
      for (Message& message : batch) {
        message.body = varied_body(number, small_bodies.bytes);
        if (label != nullptr) write_id(number % labels, message.options.*label);
        ++number;
      }
      last_[queue.name()] = queue.send_all(batch).value().back().id.sequence.value;
    }
  }

  static void send_ahead(const Job& job) {
    Node node = Node::open({.data_dir = job.directory()}).value();
    const Queue queue = node.open_queue(job.target).value();
    std::vector<Message> batch;
    for (std::size_t i = 0; i < job.count; ++i) {
      batch.push_back({job.bodies[i], {.priority = 9}});
      if (batch.size() == 1'000 || i + 1 == job.count) queue.send_all(std::exchange(batch, {})).value();
    }
  }

  /// Also checks that the job has left as many messages as it should.
  void remove_messages_of(const Job& job) const {
    std::size_t expected = 0;
    if (job.feature == Feature::send || job.feature == Feature::topic || job.feature == Feature::transaction)
      expected = job.count;
    if (job.feature == Feature::unique) {
      const auto used = std::span(job.labels).first(job.count);
      expected = std::set(used.begin(), used.end()).size();
    }
    Node node = Node::open({.data_dir = job.directory()}).value();
    if (job.feature == Feature::topic) node.open_queue("paid").value().purge().value();
    const Queue queue = node.open_queue(job.feature == Feature::topic ? "standard" : job.target).value();
    const ListOptions own{.after = last_.at(queue.name()), .max_messages = 1'000, .with_body = false};
    for (std::vector<MessageId> ids;; ids.clear()) {
      const ListPage page = queue.list(own).value();
      for (const MessageSummary& message : page.messages) ids.push_back(message.id);
      if (ids.empty()) break;
      all_succeeded(queue.cancel(ids)).value();
      expected -= ids.size();
    }
    require(expected == 0, "a job has left a wrong number of messages");
  }

  ScratchFolder folder_;
  std::size_t depth_;
  AccessKey key_;
  /// The sequence number at which the backlog of each queue ends.
  std::map<std::string, std::uint64_t> last_;
};

void measure_row(Session& session, const std::string& name, const Backlog& backlog,
                 const Interface& interface, Job job) {
  job.batch = std::min(job.batch, interface.batch_max);
  if (interface.run == run_with_tool) {
    // A command takes one key, group or subject, so its floor must not use more.
    if (job.feature == Feature::unique) job.count = 1;
    job.labels = std::vector(job.labels.size(), job.labels.at(0));
  }
  write_lines(job.folder / "bodies", job.bodies, job.count);
  write_lines(job.folder / "labels", job.labels, job.count);
  const auto messages = static_cast<double>(job.count);
  Rounds rates(Kind::rate);
  Rounds cpu_us(Kind::latency);
  for (std::size_t round = 0; round < session.settings().scaled(1, 3); ++round) {
    const Cost cost = backlog.run(interface.run, job);
    const Cost floor = backlog.run(interface.floor, job);
    rates.add(messages / cost.seconds, messages / floor.seconds);
    cpu_us.add(cost.cpu_seconds * 1e6 / messages, floor.cpu_seconds * 1e6 / messages);
  }
  session.report({"features", name, "messages/s", "Node", interface.target}, rates,
                 {{"cpu_us", cpu_us.value()}, {"floor_cpu_us", cpu_us.floor()}});
}

void measure_at_depth(Session& session, const char* depth_name, std::size_t depth) {
  std::optional<Backlog> backlog;
  for (std::size_t feature = 0; feature < feature_names.size(); ++feature) {
    for (const BodySize& size : {small_bodies, large_bodies}) {
      for (const Interface& interface : interfaces) {
        const auto name =
            fmt::format("{}/{}/{}/{}", feature_names[feature], interface.name, size.name, depth_name);
        if (interface.lacks.contains(feature_names[feature]) || !session.begins(name)) continue;
        if (!backlog) backlog.emplace(session.settings(), depth);
        measure_row(session, name, *backlog, interface,
                    backlog->make_job(static_cast<Feature>(feature), size, session.settings()));
      }
    }
  }
}

}  // namespace

}  // namespace peerq::bench::features

void peerq::bench::run_features_suite(Session& session) {
  features::measure_at_depth(session, "1k", 1'000);
  if (!session.settings().quick) features::measure_at_depth(session, "1M", 1'000'000);
  session.finish_suite();
}
