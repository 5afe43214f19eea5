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

 private:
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
