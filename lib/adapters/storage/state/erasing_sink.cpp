#include "adapters/storage/state/erasing_sink.hpp"

#include <algorithm>
#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/lmdb/page_meta.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

using engine::TableId;

Result<void> ErasingSink::put(TableId table, Bytes key, Bytes value, bool exists_below) {
  const bool replaces = exists_below || (table == TableId::messages && unmark(table, key));
  return target_->put(table, key, value, replaces);
}

Result<void> ErasingSink::put_payload(MessageId id, Bytes payload, bool exists_below) {
  if (is_idle()) return target_->put_payload(id, payload, exists_below);
  payload_key(id, key_);
  return target_->put_payload(id, payload, exists_below || unmark(TableId::payloads, as_bytes(key_)));
}

Result<void> ErasingSink::erase(TableId table, Bytes key) {
  if (table != TableId::messages || is_idle()) return target_->erase(table, key);
  span_of(table, key).erased.push_back(std::to_integer<std::uint8_t>(key.back()));
  return {};
}

ReadResult ErasingSink::erase_payload(MessageId id) {
  if (is_idle()) return remove_payload(id);
  payload_key(id, key_);
  span_of(TableId::payloads, as_bytes(key_)).erased.push_back(static_cast<std::uint8_t>(key_.back()));
  return {};
}

void ErasingSink::remove_marked(const std::string& span_key) {
  span_of(static_cast<TableId>(span_key.front()), as_bytes(span_key.substr(1) + '\0')).is_overdue = true;
}

ErasingSink::SpanChange& ErasingSink::span_of(TableId table, Bytes key) {
  if (latest_ != spans_.end() && latest_->first.front() == static_cast<char>(table) &&
      as_text(key).starts_with(std::string_view(latest_->first).substr(1))) {
    return latest_->second;
  }
  const auto [span, is_new] = spans_.try_emplace(ErasedSpan::key_of(table, key));
  if (is_new) span->second.now = span->second.stored = read_erased_span(*before_, shard_, span->first);
  latest_ = span;
  return span->second;
}

bool ErasingSink::unmark(TableId table, Bytes key) {
  if (before_->empty(shard_, erased_table)) return false;
  ErasedSpan& span = span_of(table, key).now;
  const auto last_byte = std::to_integer<std::uint8_t>(key.back());
  if (!span.has(last_byte)) return false;
  span.toggle(last_byte);
  return true;
}

Result<void> ErasingSink::finish() {
  for (auto& [key, span] : spans_) {
    if (auto erased = erase_in_span(key, span); !erased) return erased;
  }
  for (const auto& [key, span] : spans_) {
    if (auto stored = store(key, span); !stored) return stored;
  }
  return {};
}

Result<void> ErasingSink::erase_in_span(const std::string& span_key, SpanChange& span) {
  if (span.erased.empty() && !span.is_overdue) return {};
  const auto table = static_cast<TableId>(span_key.front());
  ErasedSpan& marks = span.now;
  if (table == TableId::payloads && !may_remove_payloads()) {
    marks.countdown = 0;  // deciding what to defer would read the payloads too
  } else if (span.stored.empty() && defers_) {
    marks.countdown = first_countdown(span_key);
  }
  marks.countdown -= std::min<std::size_t>(marks.countdown, span.erased.size());

  ErasedSpan due = marks.countdown == 0 ? std::exchange(marks, {}) : ErasedSpan{};
  for (const std::uint8_t last_byte : span.erased) {
    if (marks.has(last_byte) || due.has(last_byte)) return corrupt_row(shard_, erased_table);
    due.toggle(last_byte);
  }
  std::string key = span_key.substr(1) + '\0';
  for (unsigned number = 0; number < 256; ++number) {
    const auto last_byte = static_cast<std::uint8_t>(number);
    if (!due.has(last_byte)) continue;
    key.back() = static_cast<char>(last_byte);
    // A large payload is stored under longer keys. It frees whole pages, so it is not deferred.
    if (defers_ && marks.countdown != 0 && (table == TableId::messages || is_whole_payload(key))) {
      marks.toggle(last_byte);
      continue;
    }
    const bool retries = table == TableId::payloads && span.stored.has(last_byte) && may_remove_payloads();
    if (retries && !is_stored_payload(key)) continue;
    if (auto done = remove_row(table, key); !done) return done;
  }
  return {};
}

/// It differs between spans, because their rows are often erased at the same pace, and removing the rows of
/// all spans in one checkpoint would rewrite the whole table.
std::uint16_t ErasingSink::first_countdown(const std::string& span_key) const {
  const auto table = static_cast<TableId>(span_key.front());
  const std::string prefix = span_key.substr(1);
  // Finding a large payload reads it, so the count ends after a few. A lower count only removes the rows
  // sooner.
  constexpr unsigned chains_max = 4;
  unsigned chains = 0;
  unsigned rows = 0;
  std::string from = prefix;
  try {
    while (const auto key = before_->next(shard_, table, as_bytes(from), false)) {
      if (!as_text(*key).starts_with(prefix)) break;
      ++rows;
      if (key->size() != ErasedSpan::key_size) ++chains;
      if (chains == chains_max) break;
      from.assign(as_text(*key).substr(0, ErasedSpan::key_size))
          .push_back('\xff');  // after a payload's parts
    }
  } catch (const IoFault&) {
    if (table != TableId::payloads) throw;
  }
  return static_cast<std::uint16_t>(rows - checksum(0, as_bytes(prefix)) % (rows / 2 + 1));
}

bool ErasingSink::is_whole_payload(const std::string& key) const {
  try {
    return before_->get(shard_, TableId::payloads, as_bytes(key)).has_value();
  } catch (const IoFault&) {
    return false;
  }
}

bool ErasingSink::is_stored_payload(const std::string& key) const {
  try {
    const auto found = before_->next(shard_, TableId::payloads, as_bytes(key), false);
    return found && belongs_to(*found, as_bytes(key));
  } catch (const IoFault&) {
    return true;
  }
}

/// LMDB must read a row's pages to remove it. If the transaction has read enough, or the disk cannot deliver
/// the pages, the payload is marked instead.
Result<void> ErasingSink::remove_payload(MessageId id) {
  const bool may_remove = may_remove_payloads();
  if (may_remove) {
    auto removed = target_->erase_payload(id);
    if (!removed.is_io_fault()) return removed;
  }
  payload_key(id, key_);
  ErasedSpan& marks = span_of(TableId::payloads, as_bytes(key_)).now;
  marks.toggle(static_cast<std::uint8_t>(key_.back()));
  if (may_remove) return {};
  marks.countdown = 0;
  leaves_payloads_ = true;
  return {};
}

Result<void> ErasingSink::remove_row(TableId table, const std::string& key) {
  if (table == TableId::messages) return target_->erase(table, as_bytes(key));
  MessageId id;
  engine::KeyReader reader(as_bytes(key));
  reader.field(id.incarnation);
  reader.field(id.sequence);
  return remove_payload(id);
}

Result<void> ErasingSink::store(const std::string& span_key, const SpanChange& span) {
  const bool is_stored = !span.stored.empty();
  if (span.now.empty()) return is_stored ? target_->erase(erased_table, as_bytes(span_key)) : Result<void>();
  if (span.now == span.stored || (is_stored && PEERQ_PLANTED(erased_mark_lost))) return {};
  std::string value;
  engine::encode_row(span.now, value);
  append_row_checksum(shard_, erased_table, as_bytes(span_key), value);
  return target_->put(erased_table, as_bytes(span_key), as_bytes(value), is_stored);
}

}  // namespace peerq::storage
