// A recommender that learns which Debian packages belong together. Each event lists an installed package and
// its dependencies. Events are published to a topic with two subscribers: the model counts all of them in
// batches, and an inventory gets only the libraries. The affected recommendations are recomputed once each,
// at low priority, so that user queries go first.
// Usage: example_recommender [DATA_DIRECTORY [DPKG_STATUS_FILE]]

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <fstream>
#include <future>
#include <iterator>
#include <map>
#include <peerq/peerq.hpp>
#include <set>
#include <span>
#include <sstream>
#include <thread>

namespace {

using namespace std::chrono_literals;
using Names = std::vector<std::string>;

constexpr std::uint8_t user_priority = 9, background_priority = 1;
constexpr std::size_t best_count = 4;

Names split(std::string_view text) {
  std::istringstream words{std::string(text)};
  return {std::istream_iterator<std::string>(words), {}};
}

/// Takes the first of each set of alternatives: "a (>= 1), b:any | c" gives a and b.
Names parse_dependencies(const std::string& text) {
  Names names;
  std::istringstream parts(text);
  for (std::string part; std::getline(parts, part, ',');)
    for (auto& name : split(part.substr(0, part.find_first_of("(|:[")))) names.push_back(std::move(name));
  return names;
}

/// Returns one basket per installed package, holding the package and its dependencies.
std::vector<Names> read_baskets(const std::string& file) {
  std::ifstream status(file);
  if (!status) throw std::runtime_error("recommender: cannot read " + file + ", dpkg's list of packages");
  std::vector<Names> baskets;
  bool installed = false;
  for (std::string line; std::getline(status, line);) {
    const auto colon = line.find(": ");
    const std::string field = line.substr(0, colon);
    if (colon == std::string::npos || (baskets.empty() && field != "Package")) continue;
    if (field == "Package") baskets.push_back({line.substr(colon + 2)});
    if (field == "Status") installed = line.ends_with(" installed");
    if (field == "Status" && !installed) baskets.pop_back();
    if (!installed || (field != "Depends" && field != "Pre-Depends")) continue;
    for (auto& name : parse_dependencies(line.substr(colon + 2))) baskets.back().push_back(std::move(name));
  }
  return baskets;
}

/// Co-occurrence counts, kept in memory. A real model would store them with the event ids, so that a
/// redelivered event counts once.
class Model {
 public:
  void count(const std::set<std::string>& basket) {
    ++events_;
    for (const auto& one : basket) {
      for (const auto& other : basket) ++together_[one][other];
    }
  }

  /// Returns the packages whose baskets have the highest cosine similarity.
  Names best(const std::string& package) const {
    if (!together_.contains(package)) return {};
    std::vector<std::pair<double, std::string>> ranked;  // negated, so that the best sorts first
    for (const auto& [other, both] : together_.at(package))
      ranked.emplace_back(-both / std::sqrt(1.0 * baskets(package) * baskets(other)), other);
    std::ranges::sort(ranked);
    Names names;
    for (const auto& [rank, name] : ranked)
      if (name != package && names.size() < best_count) names.push_back(name);
    return names;
  }
  int events() const { return events_; }

 private:
  int baskets(const std::string& package) const { return together_.at(package).at(package); }

  int events_ = 0;
  std::map<std::string, std::map<std::string, int>> together_ = {};
};

/// Sends the messages in batches of up to 1,000.
void send_all(const peerq::Queue& queue, std::span<const peerq::Message> messages) {
  while (!messages.empty()) {
    const auto batch = messages.first(std::min<std::size_t>(messages.size(), 1'000));
    queue.send_all(batch).value();
    messages = messages.subspan(batch.size());
  }
}

/// Publishes an event for each basket, with the name of its package as the subject.
void publish_baskets(const peerq::Topic& topic, const std::vector<Names>& baskets) {
  std::vector<peerq::Message> batch;
  for (const auto& basket : baskets) {
    batch.push_back({fmt::format("{}", fmt::join(basket, " ")), {.subject = basket.front()}});
    if (batch.size() < 100 && &basket != &baskets.back()) continue;
    topic.publish_all(batch).value();
    batch.clear();
  }
}

/// Returns the names of the packages whose events are in the queue, and deletes the events.
std::set<std::string> take_inventory(const peerq::Queue& events) {
  std::set<std::string> names;
  for (;;) {
    const auto batch = events.receive({.max_messages = 100}).value();
    if (batch.empty()) return names;
    for (const auto& event : batch) names.emplace(event.subject());
    peerq::all_succeeded(events.erase(batch)).value();
  }
}

/// Counts all events and schedules a recomputation for each affected package. Returns the number of batches.
int aggregate(const peerq::Queue& events, const peerq::Queue& work, Model& model) {
  for (int batches = 0;; ++batches) {
    const auto batch = events.receive({.max_messages = 100}).value();
    if (batch.empty()) return batches;
    std::vector<peerq::Message> stale;
    for (const auto& event : batch) {
      const auto names = split(event.body());
      model.count({names.begin(), names.end()});
      for (const auto& name : names)
        stale.push_back({name, {.priority = background_priority, .unique_key = name}});
    }
    send_all(work, stale);  // send before deleting: a crash in between repeats work but loses none
    peerq::all_succeeded(events.erase(batch)).value();
  }
}

struct WorkResult {
  std::size_t recomputed_before_queries = 0;
  std::map<std::string, Names> recommendations = {};
};

/// Processes all waiting queries and recomputations in batches.
WorkResult drain(const peerq::Queue& work, const Model& model) {
  WorkResult done;
  for (;;) {
    const auto batch = work.receive({.max_messages = 50}).value();
    if (batch.empty()) return done;
    std::vector<peerq::Delivery> recomputed;
    for (const auto& task : batch) {
      const std::string package(task.body());
      if (task.attributes().contains("query")) {
        task.done(fmt::format("{}", fmt::join(model.best(package), " "))).value();
        done.recomputed_before_queries = done.recommendations.size();
      } else {
        done.recommendations[package] = model.best(package);
        recomputed.push_back(task);
      }
    }
    if (recomputed.empty()) continue;
    for (const auto& deleted : work.erase(recomputed).value()) deleted.value();
  }
}

int run(const std::string& directory, const std::string& file) {
  const auto baskets = read_baskets(file);
  auto node = peerq::Node::open({.data_dir = directory}).value();
  auto installs = node.declare_topic("installs").value();
  auto events = installs.subscribe("events").value();
  auto libraries = installs.subscribe("libraries", {.subjects = {"lib"}}).value();
  // While a package's recomputation waits, this queue stores no second one.
  auto work =
      node.declare_queue("tasks", {.deduplication_mode = peerq::DeduplicationMode::keep_first}).value();
  for (const auto& queue : {events, libraries, work}) queue.purge().value();  // left by an interrupted run

  publish_baskets(installs, baskets);
  const auto inventory = take_inventory(libraries);
  fmt::print("{} libraries are installed\n", inventory.size());
  Model model;
  const int batches = aggregate(events, work, model);
  const auto waiting = work.statistics().value().ready;

  const Names queries{"libstdc++6", "cmake", "git"};
  std::map<std::string, std::future<peerq::RequestOutcome>> answers;
  for (const auto& package : queries) {
    answers[package] = std::async(std::launch::async, [=] {
      return work.request(package, {.message = {.attributes = {{"query", ""}}, .priority = user_priority}})
          .value();
    });
  }
  while (work.statistics().value().ready < waiting + queries.size()) std::this_thread::sleep_for(1ms);
  const WorkResult result = drain(work, model);

  bool correct = model.events() == static_cast<int>(baskets.size()) && result.recomputed_before_queries == 0;
  correct = correct && result.recommendations.size() == waiting && inventory.contains("libstdc++6");
  for (auto& [package, answer] : answers) {
    const auto names = split(answer.get().result);
    fmt::print("recommended with {}: {}\n", package, fmt::join(names, ", "));
    correct =
        correct && (!result.recommendations.contains(package) || result.recommendations.at(package) == names);
    // Packages written in C++ depend on both libraries.
    if (package == "libstdc++6") correct = correct && std::ranges::count(names, "libgcc-s1") == 1;
  }
  node.close().value();
  fmt::print("{} events counted in {} batches, {} queries answered before {} recomputations\n",
             model.events(), batches, answers.size(),
             result.recommendations.size() - result.recomputed_before_queries);
  return correct ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  try {
    return run(argc > 1 ? argv[1] : "recommender.peerq", argc > 2 ? argv[2] : "/var/lib/dpkg/status");
  } catch (const std::exception& error) {
    fmt::print(stderr, "{}\n", error.what());
    return 1;
  }
}
