#include "adapters/storage/integrity/commit_record.hpp"

#include "os/checksum/checksum.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::storage {

void CommitRecord::add_table(std::string_view name, const PageTree& tree) {
  std::string numbers;
  engine::RowWriter writer(numbers);
  writer.field(tree.rows);
  writer.field(tree.branch_pages);
  writer.field(tree.leaf_pages);
  writer.field(tree.overflow_pages);
  writer.field(std::uint32_t{tree.depth});
  tables_ ^= checksum(checksum(0, as_bytes(name)), as_bytes(numbers));
}

std::string CommitRecord::finish(std::uint64_t transaction, std::uint64_t contents) const {
  std::string record;
  engine::RowWriter writer(record);
  writer.field(transaction);
  writer.field(tables_);
  writer.field(contents);
  return record;
}

}  // namespace peerq::storage
