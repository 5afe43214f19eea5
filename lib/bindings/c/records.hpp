#pragma once
// Describes the library's results as records, from their lists of fields. include/peerq.h documents them.

#include <chrono>
#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "bindings/c/handles.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/result_fields.hpp"

namespace peerq::c {

/// Adds fields to a record, and spells each type of value in one way.
class RecordWriter {
 public:
  /// Every name gets the prefix. With `packed`, all fields but a message's body are appended to that text
  /// instead, in the packed form of peerq.h.
  explicit RecordWriter(RecordHandle& record, std::string prefix = {}, std::string* packed = nullptr)
      : record_(record), prefix_(std::move(prefix)), packed_(packed) {}

  void put(std::string_view name, std::string_view text) const;
  void put(std::string_view name, const MessageId& id) const { put(name, to_string(id)); }
  /// These append the unit to the name: `_ms` or `_us`.
  void put(std::string_view name, Milliseconds duration) const;
  void put(std::string_view name, Microseconds duration) const;
  void put(std::string_view name, std::chrono::system_clock::time_point time) const;
  /// A flag becomes 1 or 0.
  template <std::integral Number>
  void put(std::string_view name, Number number) const {
    put(name, std::to_string(+number));
  }
  template <class Enum>
    requires std::is_enum_v<Enum>
  void put(std::string_view name, Enum value) const {
    put(name, detail::enum_word(value));
  }
  /// Without an error or a cause, the field is empty.
  void put(std::string_view name, errc code) const;
  void put(std::string_view name, FailureCause cause) const;
  /// Without a value, the field is absent.
  void put(std::string_view name, QueuePlacement placement) const;
  template <class Value>
  void put(std::string_view name, const std::optional<Value>& value) const {
    if (value) put(name, *value);
  }
  /// Each becomes a field `attribute.KEY`.
  void put(std::string_view name, const Attributes& attributes) const;
  /// The buckets become a list, with their bounds.
  void put(std::string_view name, const decltype(LatencyHistogram::buckets)& buckets) const;

  /// Adds all fields of the result.
  template <detail::ListedResult Struct>
  void put_fields(const Struct& result) const {
    detail::for_each_result_field(result, [this](const auto& field) { this->put_field(field); });
  }
  /// A packed field stays.
  void remove(std::string_view name) const;
  /// Appends an item with the fields `body` and `packed` to the list, for each message.
  void put_packed(std::string_view list, const std::vector<MessageSummary>& messages) const;

  /// Returns a writer of the fields `name.FIELD`.
  RecordWriter part(std::string_view name) const;
  /// Appends an item to the list, and returns its writer.
  RecordWriter add_item(std::string_view list) const;

 private:
  template <class T>
  void put_field(const detail::ResultField<const T>& field) const {
    if constexpr (detail::ListedResult<T>) {
      describe(field.form == detail::FieldForm::merged ? *this : part(field.name), field.value);
    } else {
      put(field.name, field.value);
    }
  }
  template <class T>
  void put_field(const detail::ResultField<const std::vector<T>>& field) const {
    for (const T& item : field.value) {
      if constexpr (detail::ListedResult<T>) {
        describe(add_item(field.name), item);
      } else {
        add_item(field.name).put(field.item_name, item);
      }
    }
  }

  RecordHandle& record_;
  const std::string prefix_;
  std::string* const packed_;
};

template <detail::ListedResult Struct>
void describe(const RecordWriter& out, const Struct& result) {
  out.put_fields(result);
}
/// These records also have fields that their structs lack.
void describe(const RecordWriter& out, const MessageSummary& message);
void describe(const RecordWriter& out, const Explanation& explanation);
/// These results are not structs. A delivery is described without its receipt.
void describe(const RecordWriter& out, const Delivery& message);
void describe(const RecordWriter& out, const std::vector<ScheduleSummary>& schedules);

/// Appends a field in the packed form of peerq.h. `prefix` goes before the name.
void pack_field(std::string& text, std::string_view prefix, std::string_view name, std::string_view value);

template <class Value>
std::unique_ptr<RecordHandle> make_record(const Value& value) {
  auto record = std::make_unique<RecordHandle>();
  describe(RecordWriter(*record), value);
  return record;
}

/// Like `returning`, for the record of the `Result` that `read` returns.
template <class Read>
int returning_record(peerq_record** record, std::string_view name, peerq_error** error, Read read) noexcept {
  return returning(record, name, error, [&] { return make_record(read().value()); });
}

}  // namespace peerq::c
