#include "harness/storage/streamed_state.hpp"

#include <stdexcept>

#include "adapters/storage/snapshot/snapshot_receiver.hpp"

namespace peerq::test {

Chunks rest_of(port::StateStream& stream) {
  Chunks chunks;
  while (true) {
    auto chunk = stream.next();
    if (!chunk) throw std::runtime_error("a stream: " + chunk.error().text());
    if (chunk->empty()) return chunks;
    chunks.push_back(std::move(*chunk));
  }
}

std::string text_of(const Chunks& chunks) {
  std::string out;
  for (const auto& chunk : chunks) out += as_text(chunk.bytes());
  return out;
}

std::string text_of(port::StateMachine& machine) { return text_of(rest_of(*machine.stream(1 << 20))); }

Result<port::SnapshotMeta> receive_state(port::StateStream& from, ShardId shard,
                                         storage::StagingStateStore& store, std::size_t write_bytes) {
  storage::SnapshotReceiver staged({.shard = shard, .write_bytes = write_bytes}, store);
  while (true) {
    auto chunk = from.next();
    if (!chunk) return std::move(chunk).error();
    if (chunk->empty()) return staged.finish();
    if (auto put = staged.put(chunk->bytes()); !put) return std::move(put).error();
  }
}

Result<void> name_in_log(port::Log& log, ShardId shard, const port::SnapshotMeta& state) {
  auto now = log.state(shard);
  if (!now) return std::move(now).error();
  std::vector<port::LogWrite> writes(1);
  writes[0].shard = shard;
  writes[0].cut_from = now->first;
  writes[0].snapshot = state;
  return log.commit(writes);
}

Result<void> replace_state(port::Store& store, ShardId shard, const Chunks& chunks) {
  auto receiver = store.receive(shard);
  if (!receiver) return std::move(receiver).error();
  if (*receiver == nullptr) return Error(errc::in_use, "the spare tables");
  for (const auto& chunk : chunks) {
    if (auto put = (*receiver)->put(chunk.bytes()); !put) return put;
  }
  auto state = (*receiver)->finish();
  if (!state) return std::move(state).error();
  if (auto named = name_in_log(store.log(), shard, *state); !named) return named;
  if (auto taken = store.take_over(shard, *state); !taken) return taken;
  return refresh_all(store);
}

Result<std::size_t> strip_all(port::Store& store) {
  for (std::size_t parts = 0;; ++parts) {
    if (auto refreshed = refresh_all(store); !refreshed) return std::move(refreshed).error();
    auto shard = store.leftover();
    if (!shard) return std::move(shard).error();
    if (!*shard) return parts;
    if (auto stripped = store.strip(**shard); !stripped) return std::move(stripped).error();
  }
}

Result<void> refresh_all(port::Store& store) {
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    if (auto refreshed = store.refresh(shard); !refreshed) return refreshed;
  }
  return {};
}

}  // namespace peerq::test
