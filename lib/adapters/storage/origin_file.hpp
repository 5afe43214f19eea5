#pragma once
// The ORIGIN file of a cluster member's data directory. Any of its lines may be missing:
//
//   formed 5f0c6e1d8a7b49c2b3a4d5e6f7081920
//   caller tls://d.example:7400
//   founder tls://a.example:7400
//
// Once the directory has data, the text changes only by further `founder` lines at its end, so a crash during
// a change loses no earlier line. A line that is unknown or lacks its newline is ignored.

#include <string>
#include <vector>

#include "peerq/base/result.hpp"

namespace peerq::storage {

struct OriginFile {
  /// The id of the cluster, in hex digits, if this directory was empty and formed it with others. A recovery
  /// gives the directory another id.
  std::string formed = {};
  /// The addresses of the members that called this peer before it joined them.
  std::vector<std::string> callers = {};
  /// See `remote::KnownPeers::founders`.
  std::vector<std::string> founders = {};

  friend bool operator==(const OriginFile&, const OriginFile&) = default;
};

/// A missing file is no error. **Errors** data_dir_unsupported, limit_exceeded.
Result<OriginFile> read_origin_file(const std::string& directory);

/// **Durable** on return. **Errors** storage_full, data_dir_unsupported, limit_exceeded.
Result<void> write_origin_file(const std::string& directory, const OriginFile& contents);

}  // namespace peerq::storage
