#include "harness/history/log_check.hpp"

#include <set>
#include <variant>

#include "adapters/wire/codec.hpp"
#include "harness/history/replay.hpp"
#include "harness/history/sends.hpp"

namespace peerq::history {

namespace {

/// Adds the body tags of all messages that the entry sends.
void add_bodies(const port::Codec& codec, const engine::EntryView& entry, std::set<BodyTag>& out) {
  for (const auto& command : entry.commands) {
    const auto* send = std::get_if<engine::Send>(&command.body);
    if (send == nullptr) continue;
    for (const auto& item : send->items) {
      const SharedBytes message = SharedBytes::copy(item.payload);
      const auto parts = codec.read_message(message);
      const auto tag = parts ? read_body(parts->body) : std::nullopt;
      if (tag) out.insert(*tag);
    }
  }
}

}  // namespace

Findings check_log(const History& history, const std::map<LogIndex, port::LogRecord>& log) {
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  LogReplay replay;
  std::set<BodyTag> logged;
  for (const auto& [index, record] : log) {
    if (record.type != port::EntryType::command) continue;
    const auto entry = decoder->decode(record.body);
    if (!entry) {
      Findings findings;
      findings.violations.push_back({Invariant::i10, "an entry cannot be read: " + entry.error().text()});
      return findings;
    }
    add_bodies(*codec, *entry, logged);
    replay.apply(index, *entry);
  }
  Findings findings = replay.check_by_message(history);
  findings.add(check_failed_sends(history, logged));
  return findings;
}

}  // namespace peerq::history
