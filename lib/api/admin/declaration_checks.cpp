// Warnings about declarations that are valid, but probably do not do what their author meant.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

#include "peerq/detail/declaration_support.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail {
namespace {

void add_distinct_subject(std::string_view subject, Subjects& all) {
  if (std::ranges::count(all, subject) == 0) all.emplace_back(subject);
}

/// The part before the first word that is a wildcard in MQTT, AMQP, NATS or SQL.
std::string_view before_wildcard_word(std::string_view subject) {
  for (std::size_t begin = 0; begin < subject.size();) {
    const std::size_t end = std::min(subject.find_first_of("./", begin), subject.size());
    const std::string_view word = subject.substr(begin, end - begin);
    if (word == "+" || word == "#" || word == ">" || word == "%") return subject.substr(0, begin);
    begin = end + 1;
  }
  return subject;
}

/// Removes the brackets and quotes of a list, and the anchor of a regular expression.
std::string_view without_list_marks(std::string_view item) {
  item.remove_prefix(std::min(item.find_first_not_of(" \t[{(\"'^"), item.size()));
  // The brackets in "cpu[0]" belong to the subject.
  if (item.find_first_of("[{(") != std::string_view::npos) return item;
  return item.substr(0, item.find_last_not_of(" \t]})\"'") + 1);
}

/// The prefixes that come closest to what `subject` would mean as a list of patterns.
Subjects intended_prefixes(std::string_view subject) {
  Subjects prefixes;
  for (std::size_t begin = 0; begin < subject.size();) {
    const std::size_t end = std::min(subject.find_first_of(",;|", begin), subject.size());
    const std::string_view item = without_list_marks(subject.substr(begin, end - begin));
    if (!item.empty()) prefixes.emplace_back(before_wildcard_word(item));
    begin = end + 1;
  }
  // A prefix may well end in the blank or the bar that separates the words of a subject.
  const bool is_plain = prefixes.size() == 1 && subject.starts_with(prefixes.front()) &&
                        subject.find_first_not_of(" |", prefixes.front().size()) == std::string_view::npos;
  if (is_plain || subject.empty()) return {std::string(subject)};
  return prefixes;
}

std::string quoted_subjects(const Subjects& subjects) {
  Subjects quoted;
  for (const std::string& subject : subjects) quoted.push_back(engine::in_quotes(subject));
  return fmt::format("{}", fmt::join(quoted, ", "));
}

std::string subjects_to_type(const GivenSubscription& given, const Subjects& subjects) {
  if (given.syntax != nullptr) return given.syntax(given.queue, subjects);
  return (subjects.size() == 1 ? "the subject " : "the separate subjects ") + quoted_subjects(subjects);
}

std::string selection_of_subjects(const Subjects& subjects) {
  return subjects.empty() ? "all subjects" : quoted_subjects(subjects);
}

}  // namespace

std::string subjects_warning(const GivenSubscription& given) {
  Subjects doubtful;
  Subjects intended;
  for (const std::string& subject : given.subjects) {
    const Subjects prefixes = intended_prefixes(subject);
    if (prefixes != Subjects{subject}) doubtful.push_back(subject);
    for (const std::string& prefix : prefixes) add_distinct_subject(prefix, intended);
  }
  if (doubtful.empty()) return {};
  const bool needs_all = intended.empty() || std::ranges::count(intended, std::string()) != 0;
  const std::string advice = needs_all ? "give no subjects, and let the receiver select its messages"
                                       : "use " + subjects_to_type(given, intended);
  return fmt::format(
      "topic {}: queue {} takes {} literally, as a prefix and not as a pattern or a list; unless you meant "
      "that, {}",
      given.topic, given.queue, quoted_subjects(doubtful), advice);
}

std::string replacement_warning(const GivenSubscription& given, const Subjects& before) {
  const auto is_kept = [&given](const std::string& subject) {
    return std::ranges::count(given.subjects, subject) != 0;
  };
  if (before.empty() == given.subjects.empty() && std::ranges::all_of(before, is_kept)) return {};
  std::string text =
      fmt::format("topic {}: the subscription of queue {} to {} was replaced by one to {}", given.topic,
                  given.queue, selection_of_subjects(before), selection_of_subjects(given.subjects));
  if (before.empty() || given.subjects.empty()) return text;
  Subjects both = before;
  for (const std::string& subject : given.subjects) add_distinct_subject(subject, both);
  return text + "; to get both, subscribe once with " + subjects_to_type(given, both);
}

std::string durability_warning(std::string_view queue, Durability existing) {
  if (existing == Durability::sync) return {};
  const char* const loss = existing == Durability::memory ? "a restart loses its messages"
                                                          : "a crash can lose its latest messages";
  return fmt::format(
      "queue {0} keeps the durability {1} with which it was created, so {2}; to make it sync, drain it, "
      "delete it and declare it again; to keep it, declare the durability {1}",
      queue, enum_word(existing), loss);
}

}  // namespace peerq::detail
