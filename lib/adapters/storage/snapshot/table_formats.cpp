#include "adapters/storage/snapshot/table_formats.hpp"

#include <algorithm>
#include <array>
#include <type_traits>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/tables/row_list.hpp"

namespace peerq::storage {

namespace {

template <class Row>
std::string lowest_key_of() {
  std::string key;
  disk_key<Row>({}, key);
  return key;
}

template <class Row>
bool check_encoded(Bytes key_bytes, Bytes row_bytes, std::optional<MessageId>& payload) {
  typename Row::Key key{};
  Row row;
  if (!engine::decode_key<Row>(key_bytes, key) || !engine::decode_row<Row>(row_bytes, row)) return false;
  if constexpr (std::is_same_v<Row, engine::MessageRow>) payload = row.id(key);
  if constexpr (std::is_same_v<Row, engine::MovingRow>) payload = row.id;
  return true;
}

template <class Row>
constexpr TableFormat format_of{Row::table, std::is_same_v<typename Row::Key, engine::SingleKey>,
                                lowest_key_of<Row>, check_encoded<Row>};

template <class... Rows>
constexpr auto formats_of(RowList<engine::ShardRow, Rows...>) {
  return std::array{format_of<engine::MessageRow>, format_of<Rows>...};
}

}  // namespace

std::span<const TableFormat> streamed_tables() {
  static constexpr auto formats = formats_of(OrderedRows{});
  return formats;
}

const TableFormat* find_streamed_table(engine::TableId table) {
  const auto formats = streamed_tables();
  const auto found = std::ranges::find(formats, table, &TableFormat::table);
  return found != formats.end() ? &*found : nullptr;
}

}  // namespace peerq::storage
