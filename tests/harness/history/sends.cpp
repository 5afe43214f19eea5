#include "harness/history/sends.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace peerq::history {

namespace {

/// An upper bound on the time between the effects of the two sends.
std::int64_t most_between(const KeyedSend& one, const KeyedSend& other) {
  return std::max(*one.end_us, *other.end_us) - std::min(one.start_us, other.start_us);
}

std::string text_of(BodyTag tag) { return fmt::format("{}:{}", tag.producer, tag.number); }

}  // namespace

Findings check_deduplication(const std::vector<KeyedSend>& sends,
                             const std::map<std::string, std::size_t>& made,
                             const DeduplicationWindow& window) {
  Findings findings;
  const auto violation = [&](std::string what) {
    findings.violations.push_back({Invariant::i7, std::move(what)});
  };
  for (auto one = made.begin(); one != made.end(); ++one) {
    for (auto other = std::next(one); other != made.end(); ++other) {
      const KeyedSend& first = sends.at(one->second);
      const KeyedSend& second = sends.at(other->second);
      if (first.id != second.id) continue;
      ++findings.checked;
      if (!first.end_us || !second.end_us) {
        ++findings.undecided;
      } else if (most_between(first, second) + window.error_us < window.length_us) {
        violation(fmt::format("{} and {} were both made under {}", one->first, other->first, first.id));
      }
    }
  }
  for (const KeyedSend& send : sends) {
    if (send.message.empty()) continue;
    ++findings.checked;
    const auto found = made.find(send.message);
    if (found == made.end() || sends.at(found->second).id != send.id) {
      violation(fmt::format("a send under {} was told {}, which is no message of it", send.id, send.message));
      continue;
    }
    const KeyedSend& first = sends.at(found->second);
    const bool is_late = first.end_us && send.start_us - *first.end_us > window.length_us + window.error_us;
    if (is_late) violation(fmt::format("{} still counted when its window had ended", send.message));
  }
  return findings;
}

Findings check_failed_sends(const History& history, const std::set<BodyTag>& logged) {
  Findings findings;
  std::set<BodyTag> failed;
  for (const auto& o : history.operations) {
    if (o.kind == Kind::send && o.outcome == Outcome::fail && o.body) failed.insert(*o.body);
  }
  findings.checked = failed.size();
  const auto check = [&](BodyTag tag, const std::string& where) {
    if (!failed.contains(tag)) return;
    findings.violations.push_back({Invariant::i15, "a send failed, and its body " + text_of(tag) + where});
  };
  for (const BodyTag tag : logged) check(tag, " is in the log");
  for (const auto& o : history.operations) {
    if (is_grant(o) && o.body) check(*o.body, " came as " + o.message);
  }
  return findings;
}

}  // namespace peerq::history
