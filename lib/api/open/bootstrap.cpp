#include "api/open/bootstrap.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "adapters/replication/configuration.hpp"
#include "adapters/wire/codec.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::detail {

namespace {

/// Returns the name of a queue whose messages a cluster would not replicate, or "" if there is none.
Result<std::string> find_unreplicated_queue(port::Store& store) {
  auto& catalog = store.catalog();
  std::string after;
  for (;;) {
    const auto page = catalog.list("", after, limits::page_max);
    if (page.empty()) break;
    for (const auto& queue : page) {
      if (queue.options.durability != Durability::sync) return queue.name;
    }
    after = page.back().name;
  }
  // Also search the log entries that have not yet been applied to the catalog.
  auto state = store.log().state(catalog_shard);
  if (!state) return std::move(state).error();
  const LogIndex first = std::max(next(catalog.applied()), state->first);
  std::string found;
  if (first > state->last) return found;
  const auto decoder = wire::make_codec()->make_decoder();
  auto read = store.log().read(catalog_shard, first, state->last, [&](const port::LogRecord& record) {
    if (record.type != port::EntryType::command) return Result<void>();
    const auto entry = decoder->decode(record.body);
    if (!entry) return Result<void>(entry.error());
    for (const auto& command : entry->commands) {
      const auto* const create = std::get_if<engine::CreateQueue>(&command.body);
      if (create != nullptr && create->options.durability != Durability::sync) found = create->name;
    }
    return Result<void>();
  });
  if (!read) return std::move(read).error();
  return found;
}

}  // namespace

Result<void> clear_initial_log(port::Log& log, const std::vector<ShardId>& shards) {
  std::vector<port::LogWrite> writes;
  for (const ShardId shard : shards) {
    auto& write = writes.emplace_back();
    write.shard = shard;
    write.cut_from = LogIndex(1);
    write.hard = port::HardState();
  }
  return log.commit(writes);
}

port::LogWrite single_member_write(ShardId shard, const port::ShardLogState& log, const port::Server& self) {
  const Term term = std::max({Term(1), log.hard.term, log.last_term, log.snapshot.term});
  port::LogWrite write;
  write.shard = shard;
  write.records.push_back(
      {next(log.last), term, port::EntryType::change, replication::encode_configuration({self})});
  write.hard = port::HardState{term, self.id};
  return write;
}

Result<void> bootstrap_cluster(port::Store& store, const std::string& address) {
  const auto own = find_unreplicated_queue(store);
  if (!own) return own.error();
  if (!own->empty()) {
    return Error(errc::invalid_argument,
                 "cannot start a cluster from this directory: queue \"" + *own +
                     "\" does not have durability sync, so its messages would not be "
                     "replicated. Move them to another queue and delete it. If it was deleted "
                     "just before a crash, open and close the node once without a cluster");
  }
  std::vector<port::LogWrite> writes;
  for (const ShardId shard : {catalog_shard, data_shard}) {
    const auto state = store.log().state(shard);
    if (!state) return state.error();
    writes.push_back(single_member_write(shard, *state, {store.identity().peer, address}));
  }
  return store.log().commit(writes);
}

}  // namespace peerq::detail
