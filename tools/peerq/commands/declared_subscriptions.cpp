#include "tools/peerq/commands/declared_subscriptions.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "peerq/detail/declaration_support.hpp"

namespace peerq::tool {

namespace {

/// A blank is refused outside quotes: it could separate queues or prefixes, and a wrong guess loses messages.
DeclaredSubscription parse_subscription(const ConfigSetting& setting) {
  const auto one_word = [&setting](const std::string& text) {
    std::string word = CLI::detail::trim_copy(text);
    if (!word.empty() && (setting.quoted || word.find_first_of(" \t,\"'") == std::string::npos)) return word;
    refuse_usage(
        fmt::format("subscribe must be QUEUE or QUEUE: PREFIX, PREFIX, with a line for each queue, not {}",
                    setting.value));
  };
  const std::size_t colon = setting.value.find(':');
  DeclaredSubscription out{one_word(setting.value.substr(0, colon)), {}, setting.line};
  if (colon == std::string::npos) return out;
  for (const std::string& prefix : CLI::detail::split(setting.value.substr(colon + 1), ','))
    out.subjects.push_back(one_word(prefix));
  return out;
}

std::string as_subscribe_line(std::string_view queue, const detail::Subjects& subjects) {
  const auto has_blank = [](const std::string& subject) { return subject.contains(' '); };
  const char* const quote = std::ranges::any_of(subjects, has_blank) ? "\"" : "";
  return fmt::format("subscribe = {0}{1}: {2}{0}", quote, queue, fmt::join(subjects, ", "));
}

std::string subscribe_line_warning(const ConfigSection& topic, const ConfigSetting& setting,
                                   const DeclaredSubscription& read) {
  std::string text = detail::subjects_warning({topic.queue, read.queue, read.subjects, as_subscribe_line});
  if (!text.empty() || !setting.value.ends_with(',')) return text;
  return fmt::format(
      "topic {}: the subjects of queue {} end in a comma; \" #\" begins a comment, and is not a wildcard",
      topic.queue, read.queue);
}

void merge_subscription(const DeclaredSubscription& next, std::vector<DeclaredSubscription>& all) {
  const auto known = std::ranges::find(all, next.queue, &DeclaredSubscription::queue);
  if (known == all.end()) return all.push_back(next);
  if (known->subjects.empty() || next.subjects.empty())
    refuse_usage(fmt::format("queue {} is already subscribed on line {}", next.queue, known->line));
  known->subjects.insert(known->subjects.end(), next.subjects.begin(), next.subjects.end());
}

}  // namespace

std::vector<DeclaredSubscription> read_subscriptions(const std::string& path, const ConfigSection& topic,
                                                     std::vector<std::string>& warnings) {
  std::vector<DeclaredSubscription> all;
  for (const ConfigSetting& setting : topic.settings) {
    if (setting.key != "subscribe") continue;
    try {
      const DeclaredSubscription read = parse_subscription(setting);
      merge_subscription(read, all);
      if (const std::string text = subscribe_line_warning(topic, setting, read); !text.empty())
        warnings.push_back(fmt::format("{}:{}: {}", path, setting.line, text));
    } catch (const Failure& failure) {
      throw config_failure(path, setting.line, failure.error.detail);
    }
  }
  return all;
}

}  // namespace peerq::tool
