#include "storage/tables/delta_level.hpp"

namespace peerq::storage {

/// Encodes rows for a sink and keeps its first error. Only the encoding itself depends on the row type.
class DeltaLevel::Output {
 public:
  Output(ShardId shard, RowSink& sink) noexcept : shard_(shard), sink_(&sink) {}

  /// `row` is null for an erased row. Returns false after an error.
  template <class Row>
  bool give(const typename Row::Key& key, const Row* row, bool exists_below) {
    disk_key<Row>(key, key_);
    if (row == nullptr) return erase(Row::table);
    engine::encode_row<Row>(*row, value_);
    return put(Row::table, exists_below);
  }

  Result<void> result;

 private:
  [[gnu::noinline]] bool erase(engine::TableId table) { return keep(sink_->erase(table, as_bytes(key_))); }

  [[gnu::noinline]] bool put(engine::TableId table, bool exists_below) {
    seal_row(shard_, table, as_bytes(key_), value_);
    const bool done = keep(sink_->put(table, as_bytes(key_), as_bytes(value_), exists_below));
    value_.clear();
    return done;
  }

  bool keep(Result<void> given) {
    if (given) return true;
    result = std::move(given);
    return false;
  }

  ShardId shard_;
  RowSink* sink_;
  std::string key_;
  std::string value_;
};

DeltaLevel::DeltaLevel() = default;
DeltaLevel::~DeltaLevel() = default;

template <class Row>
bool DeltaLevel::give_table(Output& output) const {
  for (auto at = table<Row>().begin(); at; at.advance()) {
    const Cell<Row>& cell = at.value();
    if (!output.give<Row>(at.key(), cell.erased ? nullptr : &cell.row, cell.below)) return false;
  }
  return true;
}

void DeltaLevel::give_messages(Output& output) const {
  messages_.for_each([&](DenseKey key, const auto& segment, unsigned at) {
    const std::uint64_t bit = std::uint64_t{1} << at;
    const engine::MessageRow* row = (segment.erased & bit) != 0 ? nullptr : &segment.values[at];
    return output.give(message_key(key), row, (segment.below & bit) != 0);
  });
}

Result<void> DeltaLevel::give_payloads(RowSink& sink) const {
  Result<void> given;
  payloads_.for_each([&](DenseKey key, const auto& segment, unsigned at) {
    const std::uint64_t bit = std::uint64_t{1} << at;
    const MessageId id{QueueId(key.queue), Sequence{key.number}};
    if ((segment.erased & bit) != 0) {
      given = sink.erase_payload(id);
    } else {
      given = sink.put_payload(id, segment.values[at].bytes(), (segment.below & bit) != 0);
    }
    return given.has_value();
  });
  return given;
}

Result<void> DeltaLevel::give(ShardId shard, RowSink& sink) const {
  Output output(shard, sink);
  give_messages(output);
  if (!output.result) return output.result;
  if (auto given = give_payloads(sink); !given) return given;
  OrderedRows::for_each([&]<class Row>() { return give_table<Row>(output); });
  return output.result;
}

}  // namespace peerq::storage
