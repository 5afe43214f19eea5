#include "harness/sim/spread/unseen_receives.hpp"

#include <variant>

namespace peerq::test {

void UnseenReceives::note_answer(std::uint64_t tag, history::Operation call, bool has_messages) {
  call.outcome = history::Outcome::info;
  answers_.emplace(tag, Answer{std::move(call), has_messages});
}

void UnseenReceives::note_records(ShardId shard, const std::vector<port::LogRecord>& records) {
  for (const port::LogRecord& record : records) {
    const Position position(shard, record.index);
    if (record.type != port::EntryType::command || !decoded_.emplace(position, record.term).second) continue;
    const auto decoder = codec_->make_decoder();
    const auto entry = decoder->decode(record.body).value();
    for (const auto& command : entry.commands) {
      if (const auto* receive = std::get_if<engine::Receive>(&command.body))
        entries_[receive->max_bytes].insert(position);
    }
  }
}

std::vector<history::Operation> UnseenReceives::find() const {
  std::vector<history::Operation> unseen;
  for (const auto& [tag, answer] : answers_) {
    const auto entries = entries_.find(tag);
    if (entries != entries_.end() && entries->second.size() > (answer.has_messages ? 1U : 0U))
      unseen.push_back(answer.call);
  }
  return unseen;
}

}  // namespace peerq::test
