#include "harness/sim/late_receives.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "adapters/wire/codec.hpp"

namespace peerq::test {

void LateReceives::note_answer(std::uint64_t tag, history::Operation call,
                               const testkit::SimCluster& cluster) {
  LogIndex applied;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    if (port::Store* const store = cluster.store(peer))
      applied = std::max(applied, store->queues(data_shard).applied());
  }
  call.outcome = history::Outcome::info;
  answers_.emplace(tag, Answer{std::move(call), applied});
}

std::vector<history::Operation> LateReceives::find(const std::map<LogIndex, port::LogRecord>& log) const {
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  std::vector<history::Operation> late;
  for (const auto& [index, record] : log) {
    if (record.type != port::EntryType::command) continue;
    const auto entry = decoder->decode(record.body).value();
    for (const auto& command : entry.commands) {
      const auto* receive = std::get_if<engine::Receive>(&command.body);
      const auto answer = receive != nullptr ? answers_.find(receive->max_bytes) : answers_.end();
      if (answer != answers_.end() && index > answer->second.applied) late.push_back(answer->second.call);
    }
  }
  return late;
}

}  // namespace peerq::test
