#include "adapters/storage/store_format.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "peerq/engine/rows/layout.hpp"

namespace peerq::storage {

namespace {

/// Returns 0 if the body is no entry. An entry of any version begins with the pointer to its root struct,
/// which follows at once and has the version as its first field (wire/entry.capnp).
std::uint16_t version_of_entry(Bytes body) noexcept {
  std::uint32_t offset = 0;
  std::uint16_t data_words = 0;
  std::uint16_t pointers = 0;
  std::uint16_t version = 0;
  engine::RowReader reader(body);
  reader.field(offset);
  reader.field(data_words);
  reader.field(pointers);
  reader.field(version);
  const bool has_root =
      offset == 0 && data_words != 0 && std::size_t{data_words} + pointers < body.size() / 8;
  return has_root ? version : 0;
}

}  // namespace

Result<void> check_format(const std::string& directory, std::uint32_t format, std::uint32_t newest) {
  if (format <= newest) return {};
  return Error(errc::data_dir_unsupported,
               fmt::format("{}: the data has format {}, but this peerq reads up to {}; upgrade peerq",
                           directory, format, newest));
}

Result<void> StoreFormat::raise(std::uint32_t format) {
  if (format <= current()) return {};
  const std::lock_guard lock(raising_);
  if (format <= current()) return {};
  if (record_) {
    if (auto recorded = record_(format); !recorded) return recorded;  // durable:
  }
  current_ = format;
  return {};
}

Result<void> StoreFormat::raise_for(const std::vector<port::LogWrite>& writes) {
  std::uint16_t version = 0;
  for (const port::LogWrite& write : writes) {
    for (const port::LogRecord& record : write.records) {
      if (record.type == port::EntryType::command)
        version = std::max(version, version_of_entry(record.body.bytes()));
    }
  }
  return raise(format_for_entry_version(version));
}

void FormatShare::set_root(StoreFormat* root) {
  const std::lock_guard lock(mutex_);
  root_ = root;
}

Result<void> FormatShare::raise_root(std::uint32_t format) {
  const std::lock_guard lock(mutex_);
  if (root_ == nullptr) return Error(errc::node_failed, "cannot raise the format of a closed directory");
  return root_->raise(format);
}

}  // namespace peerq::storage
