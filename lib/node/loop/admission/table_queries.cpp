#include "node/loop/admission/table_queries.hpp"

#include <optional>
#include <utility>
#include <vector>

#include "node/shard/time/clock_offset.hpp"

namespace peerq::node {
namespace {

/// Has an overload of `read` for each query.
class TableReader {
 public:
  /// A follower reports the state as it was at the time of its last applied entry.
  TableReader(const ShardRunner& shard, QueueId queue)
      : shard_(shard),
        machine_(*shard.replica.queues),
        queue_(queue),
        now_(shard.replica.serves ? shard.replica.stamper->peek() : machine_.stamps()) {}

  Result<engine::QueueStats> read(const ReadStats&) const { return machine_.facts(queue_, now_); }

  Result<engine::MessagePage> read(const ReadPage& query) const {
    engine::PageRequest wanted = query.page;
    wanted.queue = queue_;
    auto page = machine_.page(wanted, now_);
    if (page) complete(*page, wanted.scan != engine::LaneScan::none);
    return page;
  }

  Result<engine::MessagePage> read(const GetMessage& query) const {
    auto message = machine_.get(queue_, query.id, now_);
    if (!message) return std::move(message).error();
    engine::MessagePage page;
    page.messages.push_back(std::move(*message));
    complete(page, false);
    return page;
  }

  Result<ExplainedMessage> read(const ExplainMessage& query) const {
    const std::uint32_t epoch = machine_.receipt_epoch(queue_);
    auto explanation = machine_.explain(queue_, query.id, now_);
    if (!explanation) return std::move(explanation).error();
    return ExplainedMessage{std::move(*explanation), {.epoch = epoch}};
  }

  Result<engine::GroupPage> read(const ListGroups& query) const {
    return machine_.groups(queue_, query.after, query.max, query.state);
  }

  Result<LastRedrive> read(const ReadRedrive&) const {
    auto row = machine_.redrive(queue_);
    if (!row) return std::move(row).error();
    LastRedrive redrive{.row = std::move(*row)};
    if (!redrive.row) return redrive;
    const CatalogView& catalog = shard_.view.catalog();
    const QueueId target = catalog.queue_of(redrive.row->target);
    if (const QueuePlace* const place = catalog.queues.find(target)) {
      redrive.target = target;
      redrive.target_name = place->name;
    }
    return redrive;
  }

  Result<std::vector<engine::ScheduleInfo>> read(const ListSchedules& query) const {
    return machine_.schedules(queue_, query.after, limits::page_max);
  }

  Result<std::optional<engine::ScheduleInfo>> read(const FindSchedule& query) const {
    return machine_.schedule_with_message({queue_, query.name});
  }

  Result<engine::HandoverReport> read(const ReadHandover& query) const {
    return machine_.handover(queue_, query.after, query.max, now_.wall);
  }

 private:
  /// Sets the log index that the page reflects. The engine's own counter would be too low: it counts only the
  /// entries with commands, and only since the engine was opened.
  ///
  /// A dead letter records which part of its source queue it came from. This method replaces the id of that
  /// part by the id of the queue. A client could not do that itself for a queue that was spread after its
  /// creation. In a search of dead letters, the method also marks the source queues that were deleted,
  /// because the user may have no right to look them up.
  void complete(engine::MessagePage& page, bool is_search) const {
    page.applied = shard_.replica.machine->applied();
    const CatalogView& catalog = shard_.view.catalog();
    for (engine::MessageInfo& message : page.messages) {
      QueueId& source = message.note.source;
      const bool is_deleted = source != QueueId() && catalog.has_deleted(source);
      source = is_deleted && is_search ? engine::missing_source : catalog.queue_of(source);
    }
  }

  const ShardRunner& shard_;
  port::QueueMachine& machine_;
  const QueueId queue_;
  const Stamps now_;
};

}  // namespace

Error answer_from_tables(const ShardRunner& shard, QueryRequest& request) {
  const TableReader reader(shard, request.queue);
  Error error = visit_query(request, [&reader]<class Query>(QueryOf<Query>& typed) -> Error {
    if constexpr (requires { reader.read(typed.query); }) {
      auto found = reader.read(typed.query);
      if (!found) return std::move(found).error();
      typed.result = std::move(*found);
      return {};
    } else {
      static_assert(Query::traits.scope != Scope::queue || !Query::traits.reads_tables,
                    "`TableReader` must have an overload of `read` for the query");
      return errc::not_supported;
    }
  });
  if (error == errc::ok && shard.replica.serves)
    show_by_clock(request, shard.replica.stamper->offset().lasting());
  return error;
}

}  // namespace peerq::node
