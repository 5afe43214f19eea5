#include "adapters/storage/tables/delta_level.hpp"

namespace peerq::storage {

/// Encodes rows for a sink and keeps its first error. Only the encoding itself depends on the row type.
class DeltaLevel::Output {
 public:
  Output(ShardId shard, RowSink& sink) noexcept : shard_(shard), sink_(&sink) {}

  /// `row` is null for an erased row. Returns false after an error.
  template <class Row>
  bool write(const typename Row::Key& key, const Row* row, bool exists_below) {
    disk_key<Row>(key, key_);
    if (row == nullptr) return erase(Row::table);
    engine::encode_row<Row>(*row, value_);
    return put(Row::table, exists_below);
  }

  Result<void> result;

 private:
  [[gnu::noinline]] bool erase(engine::TableId table) { return keep(sink_->erase(table, as_bytes(key_))); }

  [[gnu::noinline]] bool put(engine::TableId table, bool exists_below) {
    append_row_checksum(shard_, table, as_bytes(key_), value_);
    const bool done = keep(sink_->put(table, as_bytes(key_), as_bytes(value_), exists_below));
    value_.clear();
    return done;
  }

  bool keep(Result<void> status) {
    if (status) return true;
    result = std::move(status);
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
bool DeltaLevel::write_table(Output& output) const {
  for (auto at = table<Row>().begin(); at; at.advance()) {
    const Cell<Row>& cell = at.value();
    if (!output.write<Row>(at.key(), cell.erased ? nullptr : &cell.row, cell.below)) return false;
  }
  return true;
}

void DeltaLevel::write_messages(Output& output) const {
  messages_.for_each([&](DenseKey key, const auto& segment, unsigned at) {
    const std::uint64_t bit = std::uint64_t{1} << at;
    const engine::MessageRow* row = (segment.erased & bit) != 0 ? nullptr : &(*segment.values)[at];
    return output.write(message_key(key), row, (segment.below & bit) != 0);
  });
}

Result<void> DeltaLevel::write_payloads(RowSink& sink) const {
  Result<void> status;
  payloads_.for_each([&](DenseKey key, const auto& segment, unsigned at) {
    const std::uint64_t bit = std::uint64_t{1} << at;
    const MessageId id{QueueId(key.queue), Sequence{key.number}};
    if ((segment.erased & bit) != 0) {
      status = sink.erase_payload(id);
    } else {
      status = sink.put_payload(id, (*segment.values)[at].bytes(), (segment.below & bit) != 0);
    }
    return status.has_value();
  });
  return status;
}

Result<void> DeltaLevel::write_to(ShardId shard, RowSink& sink) const {
  Output output(shard, sink);
  write_messages(output);
  if (!output.result) return output.result;
  if (auto status = write_payloads(sink); !status) return status;
  OrderedRows::for_each([&]<class Row>() { return write_table<Row>(output); });
  return output.result;
}

template <class Row>
void DeltaLevel::absorb_row(const typename Row::Key& key, const Row* row, bool exists_below) {
  if (row == nullptr) return erase<Row>(key);
  if (exists_below) {
    update<Row>(key, *row);
  } else {
    insert<Row>(key, *row);
  }
}

void DeltaLevel::absorb(const DeltaLevel& above) {
  above.messages_.for_each([&](DenseKey key, const auto& segment, unsigned at) {
    const std::uint64_t bit = std::uint64_t{1} << at;
    const engine::MessageRow* row = (segment.erased & bit) != 0 ? nullptr : &(*segment.values)[at];
    absorb_row(message_key(key), row, (segment.below & bit) != 0);
    return true;
  });
  above.payloads_.for_each([&](DenseKey key, const auto& segment, unsigned at) {
    const std::uint64_t bit = std::uint64_t{1} << at;
    const MessageId id{QueueId(key.queue), Sequence{key.number}};
    if ((segment.below & bit) != 0) erase_payload(id);
    if ((segment.erased & bit) == 0) insert_payload(id, (*segment.values)[at], {});
    return true;
  });
  OrderedRows::for_each([&]<class Row>() {
    for (auto at = above.table<Row>().begin(); at; at.advance()) {
      const Cell<Row>& cell = at.value();
      absorb_row<Row>(at.key(), cell.erased ? nullptr : &cell.row, cell.below);
    }
    return true;
  });
}

}  // namespace peerq::storage
