// Searching dead letters, and counting them by reason (S107).

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "api/arguments.hpp"
#include "api/dead_letters/scan.hpp"
#include "peerq/dead_letter_search.hpp"

namespace peerq {

Result<DeadLetterPage> search_dead_letters(const Queue& queue, const DeadLetterOptions& options) {
  if (Error error = detail::check_page("max_messages", options.max_messages); error != errc::ok) return error;
  detail::LetterScan scan(queue, options);
  if (Error error = scan.start(detail::ScanCursor::Use::search); error != errc::ok) return error;
  DeadLetterPage page;
  std::uint64_t bytes = 0;
  while (page.messages.size() < options.max_messages && bytes < limits::page_bytes_max) {
    const auto letter = scan.next();
    if (!letter) return letter.error();
    if (!*letter) break;
    auto message = scan.with_body(**letter);
    if (!message) return std::move(message).error();
    if (!*message) continue;
    bytes += (*message)->size;
    page.messages.push_back(std::move(**message));
    if (scan.is_step_over()) break;
  }
  page.progress = scan.finish();
  return page;
}

Result<DeadLetterCounts> count_dead_letters(const Queue& queue, const DeadLetterOptions& options,
                                            DeadLetterCounts so_far) {
  detail::LetterScan scan(queue, options);
  if (Error error = scan.start(detail::ScanCursor::Use::count); error != errc::ok) return error;
  std::vector<DeadLetterGroup>& groups = so_far.groups;
  std::map<std::pair<FailureCause, std::string>, std::size_t> indexes;
  for (std::size_t i = 0; i < groups.size(); ++i) indexes[{groups[i].cause, groups[i].reason}] = i;
  std::map<std::string, std::uint64_t> sources;
  for (const DeadLetterSource& source : std::exchange(so_far.sources, {}))
    sources[source.queue] = source.count;
  for (;;) {
    const auto next = scan.next();
    if (!next) return next.error();
    if (!*next) break;
    const detail::ScannedLetter& letter = **next;
    const auto [found, is_new] =
        indexes.try_emplace({letter.cause, reason_pattern(letter.reason)}, groups.size());
    if (is_new) groups.push_back({.cause = letter.cause, .reason = found->first.second});
    DeadLetterGroup& group = groups[found->second];
    // Parked messages are not in the order of their failures.
    if (const auto died = detail::to_time_point(letter.died); is_new || died > group.newest) {
      group.example = letter.reason;
      group.newest = died;
    }
    ++group.count;
    ++sources[letter.source];
    ++so_far.matched;
  }
  for (const auto& [name, count] : sources) so_far.sources.push_back({name, count});
  std::ranges::stable_sort(so_far.sources, std::greater<>(), &DeadLetterSource::count);
  std::ranges::stable_sort(groups, std::greater<>(), &DeadLetterGroup::count);
  while (groups.size() > limits::reason_groups_max) {
    so_far.other += groups.back().count;
    groups.pop_back();
  }
  so_far.progress = scan.finish();
  return so_far;
}

}  // namespace peerq
