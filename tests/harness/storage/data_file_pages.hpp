#pragma once
// Finds pages in a data file, so that a test can damage them.

#include <cstdint>
#include <string>
#include <vector>

#include "adapters/storage/inspect/table_reader.hpp"

namespace peerq::test {

struct DataFilePages {
  explicit DataFilePages(const std::string& path)
      : file(storage::PageFile::open(path).value()),
        meta(file.newest_meta().value()),
        trees(storage::read_tables(file, meta, [](auto, auto) {}).trees) {}

  /// The leaves of a tree, in key order.
  std::vector<std::uint64_t> leaves(const storage::PageTree& tree) const {
    std::vector<std::uint64_t> out;
    storage::TableReader reader(file, meta, tree, [](auto, auto) {});
    while (const auto row = reader.next()) {
      if (out.empty() || out.back() != row->page) out.push_back(row->page);
    }
    return out;
  }

  storage::PageFile file;
  storage::PageMeta meta;
  storage::PageTrees trees;
};

}  // namespace peerq::test
