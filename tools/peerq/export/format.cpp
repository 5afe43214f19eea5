#include "tools/peerq/export/format.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/import.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/export/values.hpp"

namespace peerq::tool {

namespace exported {
namespace {

constexpr std::string_view format_name = "peerq-export";
constexpr std::uint64_t format_version = 1;
/// Enough for the largest message, even if another program has escaped each byte as \u00XX.
constexpr std::size_t line_size_max = 7 * limits::max_message_size_max;
constexpr int nesting_max = 16;
/// Far more than a line with all attributes, tags or failures has.
constexpr std::size_t values_max = 2'000;
constexpr std::size_t key_size_max = 2'048;

/// Bounds the work of the parser, which compares each key of an object with all before it.
void check_line_shape(std::string_view text) {
  int depth = 0;
  std::size_t values = 0;
  std::size_t string_size = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char next = text[at];
    if (next == '"') {
      const std::size_t begin = at++;
      while (at < text.size() && text[at] != '"') at += text[at] == '\\' ? 2U : 1U;
      string_size = at - begin;
    }
    if (next == '[' || next == '{') ++depth;
    if (next == ']' || next == '}') --depth;
    if (depth > nesting_max) throw BadExportValue{"the JSON is nested too deeply"};
    if (next == ',' && ++values >= values_max)
      throw BadExportValue{fmt::format("the line has more than {} values", values_max)};
    if (next == ':' && string_size > key_size_max)
      throw BadExportValue{fmt::format("a key is longer than {} bytes", key_size_max)};
  }
}

Json parse_line(const std::string& text) {
  check_line_shape(text);
  try {
    return Json::parse(text);
  } catch (const Json::parse_error& error) {
    if (error.byte > text.size()) throw BadExportValue{"the JSON is incomplete; the file may be truncated"};
    throw BadExportValue{fmt::format("invalid JSON at column {}", error.byte)};
  } catch (const Json::out_of_range&) {
    throw BadExportValue{"a number is too large"};
  }
}

Json bare_header() { return {{"type", format_name}, {"version", format_version}}; }

/// Returns whether the export asks for the `info` of its messages to be restored.
bool read_header(const std::string& text) {
  Json header;
  try {
    header = parse_line(text);
  } catch (const BadExportValue&) {
    header = nullptr;  // The advice below is more useful than a column number.
  }
  if (!header.is_object() || !header.contains("type") || header["type"] != std::string(format_name))
    throw BadExportValue{"not a peerq export, which begins with " + bare_header().dump()};
  std::uint64_t version = 0;
  Fields(header).required("version", version);
  if (version != format_version) {
    throw BadExportValue{fmt::format("the export has version {}, but this peerq reads only version {}",
                                     version, format_version)};
  }
  bool restores_info = false;
  Fields(header).optional("restore_info", restores_info);
  return restores_info;
}

void check_field_size(std::string_view name, const std::string& value, std::size_t limit) {
  if (value.size() <= limit) return;
  throw BadExportValue{fmt::format("\"{}\" has {} bytes, but the limit is {}", name, value.size(), limit)};
}

/// What messages and schedules share. It checks the library's limits, so that a file fails before any change.
void read_send_options(Fields& fields, SendOptions& options) {
  fields.optional("attributes", options.attributes);
  fields.optional("group", options.group_id);
  fields.with("priority", [&](const Json& value) {
    options.priority = static_cast<std::uint8_t>(read_unsigned(value, limits::priority_max));
  });
  fields.optional("reply_to", options.reply_to);
  fields.optional("correlation_id", options.correlation_id);
  fields.optional("deduplication_id", options.deduplication_id);
  fields.optional("unique_key", options.unique_key);
  check_field_size("unique_key", options.unique_key, limits::deduplication_id_size_max);
  check_field_size("group", options.group_id, limits::group_id_size_max);
  check_field_size("deduplication_id", options.deduplication_id, limits::deduplication_id_size_max);
  check_field_size("reply_to", options.reply_to, limits::queue_name_size_max);
  check_field_size("correlation_id", options.correlation_id, limits::correlation_id_size_max);
  if (const Error error = engine::validate_any_name(options.reply_to);
      error != errc::ok && !options.reply_to.empty())
    throw BadExportValue{"\"reply_to\" " + error.detail};
  if (options.attributes.size() > limits::attributes_max) {
    throw BadExportValue{fmt::format("there are {} attributes, but the limit is {}",
                                     options.attributes.size(), limits::attributes_max)};
  }
  for (const auto& [key, value] : options.attributes) {
    const bool ascii = std::all_of(key.begin(), key.end(), [](char c) { return c >= ' ' && c <= '~'; });
    if (ascii && !key.empty() && key.size() <= limits::attribute_key_size_max) continue;
    throw BadExportValue{fmt::format("an attribute key must have 1 to {} printable ASCII characters",
                                     limits::attribute_key_size_max)};
  }
}

void read_queue_name(Fields& fields, const char* name, std::string& out) {
  if (!fields.optional(name, out)) return;
  if (const Error error = engine::validate_any_name(out); error != errc::ok)
    throw BadExportValue{fmt::format("\"{}\" {}", name, error.detail)};
}

/// Unknown fields are ignored here, which is where later versions can add some.
void read_info(const Json& info, MessagePast& out) {
  Fields fields(info);
  std::string state;
  fields.optional("state", state);
  out.parked = state == "parked";
  fields.optional("sent_at", out.sent_at);
  fields.optional("receive_count", out.receive_count);
  fields.optional("dead_letter", out.is_dead_letter);
  peerq::Failure& failure = out.failure;
  read_queue_name(fields, "source", failure.source);
  failure.origin = failure.source;
  read_queue_name(fields, "origin", failure.origin);
  fields.optional("last_error", failure.last_error);
  fields.optional("cause", failure.cause);
  fields.optional("attempts", failure.attempts);
  fields.with("failures", [&failure](const Json& all) {
    if (!all.is_array()) refuse_value(all, "an array");
    for (const Json& one : all) {
      Fields of_one(one);
      PastFailure& past = failure.history.emplace_back();
      read_queue_name(of_one, "queue", past.queue);
      of_one.optional("cause", past.cause);
      of_one.optional("error", past.error);
      of_one.optional("attempts", past.attempts);
      of_one.optional("at", past.at);
    }
  });
}

ExportedMessage read_message(Fields& fields, bool restores_info) {
  ExportedMessage out;
  SendOptions& options = out.message.options;
  fields.required("queue", out.queue);
  fields.required("body", out.message.body);
  read_send_options(fields, options);
  fields.optional("deliver_at", options.deliver_at);
  fields.optional("expires_at", out.expires_at);
  fields.with("info", [&](const Json& info) {
    if (restores_info) read_info(info, out.past);
    const auto state = info.find("state");
    out.becomes_ready =
        state != info.end() && (*state == "in_flight" || (*state == "parked" && !restores_info));
  });
  if (options.deliver_at && *options.deliver_at > std::chrono::system_clock::now() + limits::delay_max)
    throw BadExportValue{"\"deliver_at\" is more than 10 years ahead"};
  out.size = out.message.body.size();
  for (const auto& [key, value] : options.attributes) out.size += key.size() + value.size();
  if (out.size > limits::max_message_size_max) {
    throw BadExportValue{
        fmt::format("the message has {} bytes, but the limit is {}", out.size, limits::max_message_size_max)};
  }
  return out;
}

QueueDescription read_queue(Fields& fields) {
  QueueDescription out;
  fields.required("queue", out.name);
  fields.optional("paused", out.paused);
  fields.optional("options", out.options);
  return out;
}

bool is_topic_option(std::string_view key) {
  const auto has_key = [key](const QueueParameter& parameter) {
    return option_key(*parameter.option) == key;
  };
  return std::ranges::any_of(detail::input::topic_parameters(), has_key);
}

ExportedTopic read_topic(Fields& fields) {
  ExportedTopic out;
  fields.required("topic", out.name);
  fields.with("options", [&out](const Json& options) {
    read_value(options, out.options);
    for (const auto& [key, value] : options.items()) {
      if (!is_topic_option(key)) throw BadExportValue{fmt::format("\"{}\" is not an option of a topic", key)};
    }
  });
  return out;
}

ExportedSubscription read_subscription(Fields& fields) {
  ExportedSubscription out;
  fields.required("topic", out.topic);
  fields.required("queue", out.queue);
  fields.with("subjects", [&out](const Json& subjects) {
    if (!subjects.is_array()) refuse_value(subjects, "an array");
    for (const Json& prefix : subjects) read_value(prefix, out.subjects.emplace_back());
  });
  return out;
}

ExportedGroup read_group(Fields& fields) {
  ExportedGroup out;
  fields.required("queue", out.queue);
  fields.required("group", out.group_id);
  fields.optional("paused", out.paused);
  fields.optional("parked", out.parked);
  fields.optional("parked_by_failure", out.parked_by_failure);
  check_field_size("group", out.group_id, limits::group_id_size_max);
  if (out.group_id.empty()) throw BadExportValue{"\"group\" is empty"};
  return out;
}

ExportedSchedule read_schedule(Fields& fields) {
  ExportedSchedule out;
  fields.required("queue", out.queue);
  fields.required("name", out.name);
  fields.required("specification", out.options.specification);
  fields.optional("zone", out.options.zone);
  fields.optional("missed", out.options.missed);
  out.has_body = fields.optional("body", out.options.body);
  read_send_options(fields, out.options.message);
  fields.optional("time_to_live_ms", out.options.message.time_to_live);
  if (const auto checked = validate_schedule(out.name, out.options); !checked)
    throw BadExportValue{checked.error().detail};
  return out;
}

void check_total(Fields& fields, const char* name, std::uint64_t found) {
  std::uint64_t stated = 0;
  if (!fields.optional(name, stated) || stated == found) return;
  throw BadExportValue{fmt::format(
      "the closing line has \"{}\":{}, but the input has {}; if you edited it, correct or remove that count",
      name, stated, found)};
}

Json message_info(const MessageSummary& message) {
  Json out{{"id", to_string(message.id)},
           {"state", detail::enum_word(message.status)},
           {"sent_at", text_of(message.sent_at)},
           {"receive_count", message.receive_count}};
  const peerq::Failure& failure = message.failure;
  if (message.is_dead_letter) out["dead_letter"] = true;
  if (!failure.source.empty()) out["source"] = failure.source;
  if (!failure.last_error.empty()) out["last_error"] = bytes_json(failure.last_error);
  if (!failure.origin.empty()) out["origin"] = failure.origin;
  if (failure.cause != FailureCause::none) out["cause"] = name_of(failure.cause);
  if (failure.attempts != 0) out["attempts"] = failure.attempts;
  for (const PastFailure& past : failure.history) {
    out["failures"].push_back({{"queue", past.queue},
                               {"cause", name_of(past.cause)},
                               {"error", bytes_json(past.error)},
                               {"attempts", past.attempts},
                               {"at", text_of(past.at)}});
  }
  return out;
}

}  // namespace
}  // namespace exported

Json export_header() {
  Json header = exported::bare_header();
  header["restore_info"] = true;
  return header;
}

Json export_line(const QueueDescription& queue) {
  return {{"type", "queue"},
          {"queue", queue.name},
          {"paused", queue.paused},
          {"options", exported::portable_options_json(queue.options)}};
}

Json export_line(const std::string& queue, const GroupSummary& group) {
  Json line{{"type", "group"},
            {"queue", queue},
            {"group", exported::bytes_json(group.group_id)},
            {"paused", group.paused},
            {"parked", group.parked}};
  if (group.parked_by_failure) line["parked_by_failure"] = true;
  return line;
}

Json export_line(const std::string& queue, const MessageSummary& message) {
  Json out;
  out["type"] = "message";
  out["queue"] = queue;
  out["body"] = exported::bytes_json(message.body);
  if (!message.attributes.empty()) out["attributes"] = exported::pairs_json(message.attributes);
  if (!message.group_id.empty()) out["group"] = exported::bytes_json(message.group_id);
  out["priority"] = message.priority;
  if (!message.reply_to.empty()) out["reply_to"] = exported::bytes_json(message.reply_to);
  if (!message.correlation_id.empty()) out["correlation_id"] = exported::bytes_json(message.correlation_id);
  if (!message.unique_key.empty()) out["deduplication_id"] = exported::bytes_json(message.unique_key);
  if (message.due_at) out["deliver_at"] = text_of(*message.due_at);
  if (message.expires_at) out["expires_at"] = text_of(*message.expires_at);
  out["info"] = exported::message_info(message);
  return out;
}

Json export_line(const std::string& queue, const ScheduleSummary& schedule, const ScheduleOptions& options) {
  Json out{{"type", "schedule"},    {"queue", queue},
           {"name", schedule.name}, {"specification", exported::bytes_json(schedule.specification)},
           {"zone", schedule.zone}, {"missed", detail::enum_word(schedule.missed)}};
  const SendOptions& message = options.message;
  out["body"] = exported::bytes_json(options.body);
  if (!message.attributes.empty()) out["attributes"] = exported::pairs_json(message.attributes);
  if (!message.group_id.empty()) out["group"] = exported::bytes_json(message.group_id);
  out["priority"] = message.priority;
  if (message.time_to_live) out["time_to_live_ms"] = message.time_to_live->count();
  if (!message.reply_to.empty()) out["reply_to"] = exported::bytes_json(message.reply_to);
  if (!message.correlation_id.empty()) out["correlation_id"] = exported::bytes_json(message.correlation_id);
  if (!message.deduplication_id.empty())
    out["deduplication_id"] = exported::bytes_json(message.deduplication_id);
  return out;
}

Json export_line(const ExportedTopic& topic) {
  Json out{{"type", "topic"}, {"topic", topic.name}};
  const Json options = exported::options_json(topic.options);
  for (const auto& [key, value] : options.items()) {
    if (exported::is_topic_option(key)) out["options"][key] = value;
  }
  return out;
}

Json export_line(const ExportedSubscription& subscription) {
  Json out{{"type", "subscription"}, {"topic", subscription.topic}, {"queue", subscription.queue}};
  for (const std::string& prefix : subscription.subjects)
    out["subjects"].push_back(exported::bytes_json(prefix));
  return out;
}

Json export_end(std::uint64_t queues, std::uint64_t messages) {
  return {{"type", "end"}, {"queues", queues}, {"messages", messages}};
}

Failure failure_at_line(std::uint64_t line, const Error& error) {
  return {{error.code, fmt::format("line {}: {}", line, error.detail.empty() ? error.text() : error.detail)}};
}

void import_line(std::uint64_t line, const std::function<void()>& step) {
  try {
    step();
  } catch (const Failure& failure) {
    throw failure_at_line(line, failure.error);
  }
}

ExportReader::ExportReader(int file, const std::string& name, std::function<void()> before_read)
    : lines_(file, name, exported::line_size_max), before_read_(std::move(before_read)) {
  const auto text = next_text();
  if (!text) throw Failure{{errc::invalid_argument, name + " is empty"}};
  try {
    restores_info_ = exported::read_header(*text);
  } catch (const exported::BadExportValue& bad) {
    throw failure_at_line(line(), {errc::invalid_argument, bad.problem});
  }
}

std::optional<ExportRecord> ExportReader::next() {
  const auto text = next_text();
  if (!text) {
    throw Failure{{errc::invalid_argument,
                   fmt::format("the export is truncated: it has no closing line after line {}", line())}};
  }
  try {
    auto record = parse(*text);
    if (!record && next_text())
      throw exported::BadExportValue{"text follows the closing line; import one export at a time"};
    return record;
  } catch (const exported::BadExportValue& bad) {
    throw failure_at_line(line(), {errc::invalid_argument, bad.problem});
  }
}

std::optional<std::string> ExportReader::next_text() {
  for (;;) {
    auto text = need(lines_.next(before_read_));
    if (!text || text->find_first_not_of(" \t") != std::string::npos) return text;
  }
}

std::optional<ExportRecord> ExportReader::parse(const std::string& text) {
  const Json object = exported::parse_line(text);
  exported::Fields fields(object);
  std::string type;
  fields.required("type", type);
  std::optional<ExportRecord> record;
  const auto line_if = [this](bool applies) { return applies ? line() : 0; };
  if (type == "message") {
    ExportedMessage message = exported::read_message(fields, restores_info_);
    check_use(message.queue, {.first_message_line = line(),
                              .first_line_without_group = line_if(message.message.options.group_id.empty()),
                              .largest_line = line(),
                              .largest_size = message.size});
    ++messages_;
    record = std::move(message);
  } else if (type == "queue") {
    record = exported::read_queue(fields);
    check_queue(std::get<QueueDescription>(*record));
  } else if (type == "group") {
    record = exported::read_group(fields);
    const auto& group = std::get<ExportedGroup>(*record);
    check_use(group.queue, {.first_parked_group_line = line_if(group.parked)});
  } else if (type == "schedule") {
    record = exported::read_schedule(fields);
    const auto& schedule = std::get<ExportedSchedule>(*record);
    if (schedule.has_body)
      check_use(schedule.queue,
                {.first_line_without_group = line_if(schedule.options.message.group_id.empty())});
  } else if (type == "topic") {
    record = exported::read_topic(fields);
    check_topic(std::get<ExportedTopic>(*record));
  } else if (type == "subscription") {
    record = exported::read_subscription(fields);
    check_subscription(std::get<ExportedSubscription>(*record));
  } else if (type == "end") {
    exported::check_total(fields, "queues", queues());
    exported::check_total(fields, "messages", messages_);
  } else {
    fields.with("type", [](const Json& value) {
      exported::refuse_value(value, "queue, group, message, schedule, topic, subscription or end");
    });
  }
  fields.refuse_others();
  return record;
}

void ExportReader::check_queue(const QueueDescription& queue) {
  note_reference(queue.options.beside);
  if (!types_.emplace(queue.name, queue.options.type).second)
    throw exported::BadExportValue{fmt::format("queue {} is defined twice", printable(queue.name))};
  // The first queue to name it would have created it with default options.
  if (dead_letter_queues_.contains(queue.name)) {
    throw exported::BadExportValue{
        fmt::format("dead-letter queue {} must come before the queues that use it", printable(queue.name))};
  }
  if (!queue.options.dead_letter_queue.empty())
    dead_letter_queues_.emplace(queue.options.dead_letter_queue, queue.options.type);
  import_line(line(), [&] { plan_.add(queue.name, queue.options); });
  definitions_.emplace_back(line(), queue);
}

void ExportReader::check_topic(const ExportedTopic& topic) {
  note_reference(topic.options.beside);
  if (!topics_.insert(topic.name).second)
    throw exported::BadExportValue{fmt::format("topic {} is defined twice", printable(topic.name))};
  import_line(line(), [&] { plan_.add_topic(topic.name, topic.options); });
  definitions_.emplace_back(line(), topic);
}

void ExportReader::check_subscription(const ExportedSubscription& subscription) {
  if (!topics_.contains(subscription.topic))
    throw exported::BadExportValue{"no earlier line defines topic " + printable(subscription.topic)};
  check_use(subscription.queue, {});
  import_line(line(),
              [&] { plan_.subscribe(subscription.topic, subscription.queue, subscription.subjects); });
  definitions_.emplace_back(line(), subscription);
}

void ExportReader::note_reference(const std::string& name) {
  const bool is_defined =
      types_.contains(name) || dead_letter_queues_.contains(name) || topics_.contains(name);
  if (!name.empty() && !is_defined) undefined_.try_emplace(name, line());
}

void ExportReader::check_use(const std::string& queue, const QueueUse& use) {
  const auto& known = types_.contains(queue) ? types_ : dead_letter_queues_;
  if (const auto type = known.find(queue); type != known.end()) {
    check_use_of_type(use, type->second);
  } else if (topics_.contains(queue)) {
    throw exported::BadExportValue{engine::wrong_kind(errc::invalid_argument, queue, true).detail};
  } else if (const Error error = engine::validate_any_name(queue); error != errc::ok) {
    throw exported::BadExportValue{"\"queue\" " + error.detail};
  } else {
    undefined_.try_emplace(queue, line());
  }
  QueueUse& all = uses_[queue];
  for (const auto first : {&QueueUse::first_message_line, &QueueUse::first_line_without_group,
                           &QueueUse::first_parked_group_line}) {
    if (all.*first == 0) all.*first = use.*first;
  }
  if (use.largest_size <= all.largest_size) return;
  all.largest_size = use.largest_size;
  all.largest_line = use.largest_line;
}

void check_use_of_type(const QueueUse& use, QueueType type) {
  if (type == QueueType::fifo && use.first_line_without_group != 0) {
    throw failure_at_line(use.first_line_without_group,
                          {errc::invalid_argument, "\"group\" is missing, which a FIFO queue needs"});
  }
  if (type != QueueType::fifo && use.first_parked_group_line != 0) {
    throw failure_at_line(use.first_parked_group_line,
                          {errc::invalid_argument, "\"parked\" applies only to the groups of a FIFO queue"});
  }
}

}  // namespace peerq::tool
