#include "bindings/c/records.hpp"

#include "consumer/crashing_jobs.hpp"

namespace peerq::c {

namespace {

constexpr std::size_t escape_size = 3;

/// Returns the end of what it has written.
char* write_escaped(char* out, std::string_view bytes) noexcept {
  constexpr std::string_view digits = "0123456789ABCDEF";
  for (const char each : bytes) {
    const auto byte = static_cast<unsigned char>(each);
    if (byte == '\0' || byte == '%' || byte == '&' || byte == '=') [[unlikely]] {
      *out++ = '%';
      *out++ = digits[byte / 16U];
      *out++ = digits[byte % 16U];
    } else {
      *out++ = each;
    }
  }
  return out;
}

}  // namespace

void pack_field(std::string& text, std::string_view prefix, std::string_view name, std::string_view value) {
  const std::size_t used = text.size();
  const std::size_t most = escape_size * (prefix.size() + name.size() + value.size()) + 2;
  text.resize_and_overwrite(used + most, [&](char* begin, std::size_t /*size*/) noexcept {
    char* out = begin + used;
    *out++ = '&';
    out = write_escaped(write_escaped(out, prefix), name);
    *out++ = '=';
    return static_cast<std::size_t>(write_escaped(out, value) - begin);
  });
}

void RecordWriter::put(std::string_view name, std::string_view text) const {
  const bool is_body = prefix_.empty() && name == "body";
  if (packed_ != nullptr && !is_body) return pack_field(*packed_, prefix_, name, text);
  record_.pairs.emplace_back(prefix_ + std::string(name), text);
}

void RecordWriter::put(std::string_view name, Milliseconds duration) const {
  put(std::string(name) + "_ms", duration.count());
}

void RecordWriter::put(std::string_view name, Microseconds duration) const {
  put(std::string(name) + "_us", duration.count());
}

void RecordWriter::put(std::string_view name, std::chrono::system_clock::time_point time) const {
  put(name, std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()));
}

void RecordWriter::put(std::string_view name, errc code) const {
  put(name, code == errc::ok ? std::string_view("") : name_of(code));
}

void RecordWriter::put(std::string_view name, FailureCause cause) const {
  put(name, cause == FailureCause::none ? std::string_view("") : name_of(cause));
}

void RecordWriter::put(std::string_view name, QueuePlacement placement) const {
  if (placement != QueuePlacement::unset) put(name, detail::enum_word(placement));
}

void RecordWriter::put(std::string_view /*name*/, const Attributes& attributes) const {
  const RecordWriter keyed = part("attribute");
  for (const auto& [key, value] : attributes) keyed.put(key, value);
}

void RecordWriter::put(std::string_view name, const decltype(LatencyHistogram::buckets)& buckets) const {
  for (std::size_t i = 0; i < buckets.size(); ++i) {
    const RecordWriter item = add_item(name);
    if (i < LatencyHistogram::bounds_us.size()) item.put("bound_us", LatencyHistogram::bounds_us[i]);
    item.put("count", buckets[i]);
  }
}

void RecordWriter::remove(std::string_view name) const {
  const std::string whole = prefix_ + std::string(name);
  std::erase_if(record_.pairs, [&whole](const auto& pair) { return pair.first == whole; });
}

void RecordWriter::put_packed(std::string_view list, const std::vector<MessageSummary>& messages) const {
  std::string text;
  for (const MessageSummary& message : messages) {
    const RecordWriter item = add_item(list);
    item.record_.pairs.reserve(2);
    text.clear();
    describe(RecordWriter(item.record_, {}, &text), message);
    item.put("packed", text);
  }
}

RecordWriter RecordWriter::part(std::string_view name) const {
  return RecordWriter(record_, prefix_ + std::string(name) + '.', packed_);
}

RecordWriter RecordWriter::add_item(std::string_view list) const {
  if (packed_ != nullptr) {
    put(list, "");
    return part(list);
  }
  auto& items = record_.lists[prefix_ + std::string(list)];
  RecordHandle& item = *items.emplace_back(std::make_unique<RecordHandle>());
  item.is_borrowed = true;
  return RecordWriter(item);
}

void describe(const RecordWriter& out, const Delivery& message) {
  out.put("id", message.id());
  out.put("queue", message.queue_name());
  out.put("attempt", message.attempt());
  out.put("receive_count", message.receive_count());
  out.put("priority", message.priority());
  out.put("sent_at", message.sent_at());
  out.put("group_id", message.group_id());
  out.put("reply_to", message.reply_to());
  out.put("correlation_id", message.correlation_id());
  out.put_fields(message.failure());
  out.put("subject", message.subject());
  out.put("is_crash_suspect", detail::is_crash_suspect(message));
}

void describe(const RecordWriter& out, const MessageSummary& message) {
  out.put_fields(message);
  if (message.unique_key.empty()) out.remove("unique_key");
  const auto subject = message.attributes.find(subject_attribute);
  out.put("subject", subject == message.attributes.end() ? std::string() : subject->second);
}

void describe(const RecordWriter& out, const Explanation& explanation) {
  out.put_fields(explanation);
  out.put("text", to_string(explanation));
}

void describe(const RecordWriter& out, const std::vector<ScheduleSummary>& schedules) {
  for (const ScheduleSummary& schedule : schedules) describe(out.add_item("schedules"), schedule);
}

}  // namespace peerq::c
