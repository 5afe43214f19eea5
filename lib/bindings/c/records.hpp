#pragma once
// Describes the library's results as records. include/peerq.h lists their fields.

#include <chrono>
#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "bindings/c/handles.hpp"
#include "peerq/backup.hpp"
#include "peerq/dead_letter.hpp"
#include "peerq/metrics.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq::c {

/// Adds fields to a record, and spells each type of value in one way.
class RecordWriter {
 public:
  /// Every name gets the prefix.
  explicit RecordWriter(RecordHandle& record, std::string prefix = {})
      : record_(record), prefix_(std::move(prefix)) {}

  void put(std::string_view name, std::string_view text) const;
  void put(std::string_view name, Milliseconds duration) const;
  void put(std::string_view name, std::chrono::system_clock::time_point time) const;
  /// A flag becomes 1 or 0.
  template <std::integral Number>
  void put(std::string_view name, Number number) const {
    put(name, std::to_string(+number));
  }
  /// Without a value, the field is absent.
  template <class Value>
  void put(std::string_view name, const std::optional<Value>& value) const {
    if (value) put(name, *value);
  }

  /// Returns a writer of the fields `name.FIELD`.
  RecordWriter part(std::string_view name) const;
  /// Appends an item to the list, and returns its writer.
  RecordWriter add_item(std::string_view list) const;

 private:
  RecordHandle& record_;
  const std::string prefix_;
};

void describe(const RecordWriter& out, const Delivery& message);
void describe(const RecordWriter& out, const MessageSummary& message);
void describe(const RecordWriter& out, const ListPage& page);
void describe(const RecordWriter& out, const Explanation& explanation);
void describe(const RecordWriter& out, const Retried& retried);
void describe(const RecordWriter& out, const RedriveStatus& status);
void describe(const RecordWriter& out, const std::vector<ScheduleSummary>& schedules);
void describe(const RecordWriter& out, const GroupPage& page);
void describe(const RecordWriter& out, const RequestOutcome& outcome);
/// The result of `done`.
void describe(const RecordWriter& out, const Deleted& deleted);
void describe(const RecordWriter& out, const QueueStatistics& statistics);
void describe(const RecordWriter& out, const TopicDescription& topic);
void describe(const RecordWriter& out, const TopicStatistics& statistics);
void describe(const RecordWriter& out, const Readiness& readiness);
void describe(const RecordWriter& out, const Metrics& metrics);
void describe(const RecordWriter& out, const BackupSummary& summary);
void describe(const RecordWriter& out, const Drained& drained);

template <class Value>
std::unique_ptr<RecordHandle> make_record(const Value& value) {
  auto record = std::make_unique<RecordHandle>();
  describe(RecordWriter(*record), value);
  return record;
}

/// Returns a record that the caller of the C function frees. **Errors** throws that of `result`.
template <class Value>
peerq_record* hand_over_record(const Result<Value>& result) {
  return hand_over(make_record(result.value()));
}

}  // namespace peerq::c
