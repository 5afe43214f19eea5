// Runs every pair of features in each situation. PEERQ_PAIR selects those whose name contains its text.

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <fstream>
#include <random>
#include <thread>

#include "properties/pairs/expectations.hpp"
#include "support/environment.hpp"
#include "support/paths.hpp"

namespace peerq::test::pairs {
namespace {

/// The result of one combination in all situations.
struct Verdict {
  std::string name = {};
  std::optional<Error> refusal = {};
  std::set<const KnownException*> exceptions = {};
  std::string failures = {};
};

void judge(const Record& record, std::string_view situation, Verdict& verdict) {
  if (record.refusal) {
    verdict.refusal = record.refusal;
    if (record.refusal->detail.empty()) verdict.failures += "\n  refused without a reason";
    return;
  }
  const auto known = known_exceptions();
  for (const Violation& violation : violations_of(record)) {
    const auto covers = [&](const KnownException& one) { return one.covers(record, violation); };
    if (const auto found = std::find_if(known.begin(), known.end(), covers); found != known.end()) {
      verdict.exceptions.insert(&*found);
      continue;
    }
    const std::string job = violation.job == nullptr ? "" : fmt::format("job {} ", violation.job->number);
    verdict.failures += fmt::format("\n  with {}: {}{}", situation, job, violation.text);
  }
}

Verdict run_combination(const Combination& combination, std::uint64_t seed) {
  const std::map<Situation, std::string_view> situations = {{Situation::failing_job, "a failing job"},
                                                            {Situation::full_queue, "a full queue"},
                                                            {Situation::stop, "a stop"}};
  Verdict verdict{describe(combination)};
  for (const auto& [situation, name] : situations) {
    try {
      judge(run_trial(setup_of(combination), situation, seed), name, verdict);
    } catch (const std::exception& error) {
      verdict.failures += fmt::format("\n  with {}: {}", name, error.what());
    }
  }
  return verdict;
}

std::uint64_t pairs_seed() { return number_from_environment("PEERQ_SEED", 1); }

const char* selection() { return std::getenv("PEERQ_PAIR"); }

std::vector<Verdict> check_all(std::vector<Combination> combinations, std::size_t threads) {
  if (const char* const text = selection())
    std::erase_if(combinations, [text](const auto& one) { return !describe(one).contains(text); });
  std::vector<Verdict> verdicts(combinations.size());
  std::atomic<std::size_t> next = 0;
  const auto run = [&] {
    for (std::size_t i = next++; i < combinations.size(); i = next++)
      verdicts[i] = run_combination(combinations[i], pairs_seed());
  };
  std::vector<std::jthread> pool;
  while (pool.size() < threads) pool.emplace_back(run);
  pool.clear();
  std::size_t refused = 0;
  std::size_t excepted = 0;
  for (const Verdict& verdict : verdicts) {
    INFO("seed " << pairs_seed() << ", " << verdict.name << verdict.failures);
    CHECK(verdict.failures.empty());
    refused += verdict.refusal ? 1 : 0;
    excepted += verdict.exceptions.empty() ? 0 : 1;
  }
  fmt::print("{} combinations, {} refused, {} with an exception\n", verdicts.size(), refused, excepted);
  return verdicts;
}

/// A pair that works today must not pass by being refused, so the refused ones are listed.
void check_refusals(const std::vector<Verdict>& verdicts) {
  std::ifstream file(source_dir() + "tests/properties/pairs/refused.txt");
  std::set<std::string> listed;
  for (std::string line; std::getline(file, line);) listed.insert(line);
  for (const Verdict& verdict : verdicts) {
    INFO(verdict.name << ": " << (verdict.refusal ? verdict.refusal->text() : "accepted"));
    CHECK(verdict.refusal.has_value() == listed.contains(verdict.name));
  }
}

std::vector<Combination> pairs_with_bridge(bool has_bridge) {
  std::vector<Combination> chosen = all_pairs();
  std::erase_if(chosen, [&](const Combination& one) { return setup_of(one).has_bridge() != has_bridge; });
  return chosen;
}

Combination combination_of(const std::set<std::string>& names) {
  Combination chosen;
  for (const Feature& feature : all_features()) {
    if (names.contains(feature.name)) chosen.push_back(&feature);
  }
  REQUIRE(chosen.size() == names.size());
  return chosen;
}

/// A way to send, a way to consume, and a few more features.
Combination random_combination(std::mt19937_64& random) {
  const std::vector<Feature>& features = all_features();
  const std::vector<std::string_view> prefixes = {"send=", "consume=", "send.", "", "", "", ""};
  Combination chosen;
  while (chosen.size() < prefixes.size()) {
    const Feature& next = features[random() % features.size()];
    if (!next.name.starts_with(prefixes[chosen.size()]) || setup_of({&next}).has_bridge()) continue;
    const auto excludes = [&next](const Feature* other) { return exclude_each_other(next, *other); };
    if (std::none_of(chosen.begin(), chosen.end(), excludes)) chosen.push_back(&next);
  }
  return chosen;
}

TEST_CASE("each pair of features in the test kit meets the five expectations", "[heavy]") {
  std::vector<Combination> combinations = pairs_with_bridge(false);
  // One of the exceptions needs more than two features.
  combinations.push_back(
      combination_of({"send=batch", "overflow=block", "content_based_deduplication=true"}));
  const std::vector<Verdict> verdicts = check_all(std::move(combinations), 1);
  check_refusals(verdicts);
  if (selection() != nullptr) return;
  for (const KnownException& exception : known_exceptions()) {
    INFO("no pair needs the exception " << exception.reason);
    const auto needs = [&](const Verdict& verdict) { return verdict.exceptions.contains(&exception); };
    CHECK(std::any_of(verdicts.begin(), verdicts.end(), needs));
  }
}

TEST_CASE("each pair of a feature and a bridge meets the five expectations", "[heavy]") {
  check_refusals(check_all(pairs_with_bridge(true), 16));  // they mostly wait
}

TEST_CASE("random sets of seven features meet the five expectations", "[heavy]") {
  std::mt19937_64 random(pairs_seed());
  std::vector<Combination> combinations(300);
  for (Combination& combination : combinations) combination = random_combination(random);
  check_all(std::move(combinations), 1);
}

}  // namespace
}  // namespace peerq::test::pairs
