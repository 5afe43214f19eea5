// Refusals of, and warnings about, declarations that the engine accepts, but that would not do what their
// author meant.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

#include "peerq/base/input.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/commands/topic_role.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail {
namespace {

void add_distinct_subject(std::string_view subject, Subjects& all) {
  if (!std::ranges::contains(all, subject)) all.emplace_back(subject);
}

/// The part before the first word that is one of the characters `wildcards`.
std::string_view before_wildcard_word(std::string_view subject, std::string_view wildcards) {
  for (std::size_t begin = 0; begin < subject.size();) {
    const std::size_t end = std::min(subject.find_first_of("./", begin), subject.size());
    if (end == begin + 1 && wildcards.contains(subject[begin])) return subject.substr(0, begin);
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
    if (!item.empty()) prefixes.emplace_back(before_wildcard_word(item, "+#>%"));
    begin = end + 1;
  }
  // A prefix may well end in the blank or the bar that separates the words of a subject.
  const bool is_plain = prefixes.size() == 1 && subject.starts_with(prefixes.front()) &&
                        subject.find_first_not_of(" |", prefixes.front().size()) == std::string_view::npos;
  if (is_plain || subject.empty()) return {std::string(subject)};
  return prefixes;
}

/// Whether `rest` begins like `{eu,us}` or `(eu|us)`. A configuration file splits that at the comma, so a
/// bracket that stays open counts too, except in the first word.
bool begins_with_alternatives(std::string_view rest, bool is_first_word) {
  if (rest.find_first_of("[{(") != 0) return false;
  const std::size_t next = rest.find_first_of(",|]})");
  return next == std::string_view::npos ? !is_first_word : rest[next] == ',' || rest[next] == '|';
}

/// As in `paid.,sent.`. Other commas and bars may belong to the subject.
bool is_list_of_whole_words(std::string_view subject) {
  const Subjects items = intended_prefixes(subject);
  const auto ends_word = [](const std::string& item) { return item.ends_with('.') || item.ends_with('/'); };
  return items.size() > 1 && std::ranges::all_of(items, ends_word);
}

/// The part before the first syntax of a pattern: a wildcard of MQTT, AMQP, NATS, SQL or a shell,
/// alternatives, or a regular expression. The engine refuses `*`.
std::string_view before_pattern(std::string_view subject) {
  if (subject.starts_with('^') || subject.contains("||") || is_list_of_whole_words(subject)) return {};
  std::size_t end = std::min(before_wildcard_word(subject, "+#>%?").size(), subject.find("\\."));
  const bool is_percentage = subject.size() > 1 && subject.find_last_of("0123456789") == subject.size() - 2;
  if (subject.ends_with('%') && !is_percentage) end = std::min(end, subject.size() - 1);
  for (std::size_t at = 0; at < end; ++at) {
    const bool begins_word = at == 0 || subject[at - 1] == '.' || subject[at - 1] == '/';
    if (begins_word && begins_with_alternatives(subject.substr(at), at == 0)) return subject.substr(0, at);
  }
  return subject.substr(0, end);
}

/// Prefixes that match all that the pattern would. There are none if that takes every message.
Subjects prefixes_for_pattern(std::string_view pattern) {
  if (const std::string_view prefix = before_pattern(pattern); !prefix.empty()) return {std::string(prefix)};
  if (pattern.ends_with('$')) pattern.remove_suffix(1);
  Subjects prefixes;
  for (const std::string& item : intended_prefixes(pattern))
    add_distinct_subject(before_pattern(item), prefixes);
  return std::ranges::contains(prefixes, std::string()) ? Subjects() : prefixes;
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

bool finds_no_duplicates(const QueueOptions& options) {
  return options.content_based_deduplication && options.deduplication_window == Milliseconds(0) &&
         options.deduplication_mode == DeduplicationMode::window;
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
  const bool needs_all = intended.empty() || std::ranges::contains(intended, std::string());
  const std::string advice = needs_all ? "give no subjects, and let the receiver select its messages"
                                       : "use " + subjects_to_type(given, intended);
  return fmt::format(
      "topic {}: queue {} takes {} literally, as a prefix and not as a pattern or a list; unless you meant "
      "that, {}",
      given.topic, given.queue, quoted_subjects(doubtful), advice);
}

Result<void> check_durability(std::string_view queue, Durability existing, Durability implied) {
  if (existing <= implied) return {};
  const char* const loss = existing == Durability::memory ? "a restart loses its messages"
                                                          : "a crash can lose its latest messages";
  return Error(
      errc::invalid_argument,
      fmt::format("queue {0} has the durability {1}, so {2}; to keep it, declare the durability {1}; "
                  "to make it {3}, drain it, delete it and declare it again",
                  engine::in_quotes(queue), enum_word(existing), loss, enum_word(implied)));
}

Result<void> check_name_fits_type(std::string_view name, QueueType type) {
  if (type == QueueType::fifo || !input::folded(name).ends_with(".fifo")) return {};
  return Error(errc::invalid_argument,
               fmt::format("the name {} promises an order that the type standard does not keep; set the type "
                           "to fifo, or choose another name",
                           engine::in_quotes(name)));
}

Result<void> check_deduplication(const QueueOptions& wanted, const QueueOptions* stored) {
  if (!finds_no_duplicates(wanted) || (stored != nullptr && finds_no_duplicates(*stored))) return {};
  return Error(
      errc::invalid_argument,
      "`content_based_deduplication` finds no duplicates while `deduplication_window` is 0; set a longer "
      "window, or turn it off");
}

Result<void> check_new_subjects(const Subjects& wanted, const Subjects* stored) {
  for (const std::string& subject : wanted) {
    if (stored != nullptr && std::ranges::contains(*stored, subject)) continue;
    if (!subject.empty() && before_pattern(subject) == subject) continue;
    const Subjects prefixes = prefixes_for_pattern(subject);
    std::string advice = "no subjects to get every message";
    if (!prefixes.empty()) {
      advice = (prefixes.size() == 1 ? "the prefix " : "the separate prefixes ") + quoted_subjects(prefixes);
    } else if (stored != nullptr && !stored->empty()) {
      advice += ", and in a call also set resubscribe to replace";
    }
    if (subject.empty())
      return Error(errc::invalid_argument, "a subject is empty; give a prefix, or " + advice);
    return Error(errc::invalid_argument,
                 fmt::format("subject {} is written as a pattern, but subjects are prefixes; give {}",
                             engine::in_quotes(subject), advice));
  }
  return {};
}

Result<Subjects> resubscribed(const GivenSubscription& given, const Subjects& stored, Resubscribe how) {
  if (how == Resubscribe::replace) return given.subjects;
  if (given.subjects.empty()) return stored;
  if (how == Resubscribe::add) {
    if (stored.empty()) return stored;
    Subjects both = stored;
    for (const std::string& subject : given.subjects) add_distinct_subject(subject, both);
    return both;
  }
  const engine::SubjectFilter wanted{given.subjects};
  const auto is_kept = [&wanted](const std::string& subject) { return wanted.matches(subject); };
  if (stored.empty() ? is_kept("") : std::ranges::all_of(stored, is_kept)) return given.subjects;
  return Error(
      errc::invalid_argument,
      fmt::format("queue {} is subscribed to {} of topic {}, and would get only {}; set resubscribe to "
                  "add to keep what it has, or to replace",
                  engine::in_quotes(given.queue), selection_of_subjects(stored),
                  engine::in_quotes(given.topic), quoted_subjects(given.subjects)));
}

}  // namespace peerq::detail
