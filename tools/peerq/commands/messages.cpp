// peerq peek, list and get: they show messages without receiving them.
//
// Topics, bridges and the SQS API store a few facts in attributes, such as `peerq.subject`. `get` and
// `dead-letter list --json` show those as fields of their own. In exports and in the JSON of `get`, `list`,
// `peek` and `receive`, `attributes` has everything that is stored. For a dead letter, the JSON key
// `receives` counts the receives in the dead-letter queue.
//
// All three commands show the unique key of a waiting message. `get`, like `explain`, shows when a dead
// letter expires by its queue's retention. Tables and errors show control characters as escapes, such as
// `\n`.

#include "tools/peerq/commands/messages.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iostream>

#include "peerq/dead_letter.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/message_display.hpp"
#include "peerq/sqs_rules.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/missing_shards.hpp"
#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

namespace {

struct BrowseArguments {
  std::uint64_t peek_count = 10;
  std::optional<std::uint64_t> list_count;
  std::string state;
  std::string id;
  bool stale = false;
  bool raw = false;
  bool pretty = false;
};

/// The latest failure in a few words; empty if there was none.
std::string failure_in_brief(const peerq::Failure& failure) {
  if (failure.history.empty()) return {};
  const PastFailure& last = failure.history.back();
  std::string out = fmt::format("{} in {}", name_of(last.cause), last.queue);
  if (!last.error.empty()) out += ": " + last.error;
  if (failure.history.size() > 1) out += fmt::format(" ({} failures)", failure.history.size());
  return out;
}

std::string subject_of(const MessageSummary& message) {
  const auto subject = message.attributes.find(subject_attribute);
  return subject != message.attributes.end() ? subject->second : std::string();
}

void put_split_attributes(Json& to, const detail::SplitAttributes& split) {
  if (!split.subject.empty()) put_bytes(to, "subject", split.subject);
  if (split.first_sent_at) put_time_point(to, "first_sent_at", *split.first_sent_at);
  if (!split.sqs_deduplication_id.empty()) put_bytes(to, "sqs_deduplication_id", split.sqs_deduplication_id);
  if (!split.sqs_trace_header.empty()) put_bytes(to, "sqs_trace_header", split.sqs_trace_header);
  put_attributes(to, split.user);
}

/// Reads up to `count` messages in pages. Returns the log entry as of which the last page was read.
std::uint64_t read_message_pages(std::uint64_t count, MissingShards& missing,
                                 const std::function<Result<ListPage>(std::uint64_t, std::size_t)>& read,
                                 const std::function<void(const std::vector<MessageSummary>&)>& visit) {
  if (count == 0) refuse_usage("--count must be at least 1");
  for (std::uint64_t after = 0;;) {
    const ListPage page = need(read(after, std::min<std::uint64_t>(count, limits::page_default)));
    missing.add(page.missing_shards);
    visit(page.messages);
    count -= page.messages.size();
    if (count == 0 || !page.next || !std::cout) return page.applied;
    after = *page.next;
  }
}

void peek_messages(const Common& common, const Queue& queue, const BrowseArguments& wanted) {
  std::vector<Json> rows;
  const auto read = [&](std::uint64_t after, std::size_t count) {
    return queue.allow_partial().peek({.after = after, .max_messages = count, .stale_ok = wanted.stale});
  };
  MissingShards missing;
  const auto applied = read_message_pages(wanted.peek_count, missing, read, [&](const auto& messages) {
    for (const MessageSummary& message : messages) {
      rows.push_back(common.json ? summary_as_json(message, {.stale = wanted.stale})
                                 : Json{{"id", to_string(message.id)},
                                        {"sent_at", text_of(message.sent_at)},
                                        {"receives", receives_to_show(message)},
                                        {"bytes", message.size},
                                        {"failed", failure_in_brief(message.failure)},
                                        {"subject", subject_of(message)},
                                        {"key", printable(message.unique_key)},
                                        {"body", message.body}});
    }
  });
  for (const char* column : {"subject", "key"}) {
    const auto is_filled = [column](const Json& row) { return row.at(column) != ""; };
    if (common.json || std::ranges::any_of(rows, is_filled)) continue;
    for (Json& row : rows) row.erase(column);
  }
  print(common, rows);
  missing.check();
  if (rows.empty())
    hint_on_terminal(common, "No message is ready. `peerq list` shows those in other states.");
  if (wanted.stale) say(common, fmt::format("as of entry {}", applied));
}

/// What an operator wants to know about a message in its state.
std::string state_detail(const MessageSummary& message) {
  if (message.status == MessageStatus::delayed && message.due_at) return "due " + text_of(*message.due_at);
  if (message.status == MessageStatus::in_flight)
    return fmt::format("lease ends in {}s",
                       std::chrono::ceil<std::chrono::seconds>(message.lease_left).count());
  return failure_in_brief(message.failure);
}

/// A table that is printed page by page, so that a queue of any size can be listed.
class MessageTable {
 public:
  void print_page(const std::vector<MessageSummary>& messages) {
    for (const MessageSummary& message : messages) {
      group_width_ = std::max(group_width_, group_cell(message).size());
      detail_width_ = std::max(detail_width_, detail_cell(message).size());
    }
    for (const MessageSummary& message : messages) {
      if (!std::exchange(has_header_, true))
        print_row("id", "state", "sent_at", "receives", "bytes", "group", "detail", "body");
      print_row(to_string(message.id), detail::enum_word(message.status), text_of(message.sent_at),
                std::to_string(receives_to_show(message)), std::to_string(message.size), group_cell(message),
                detail_cell(message), message.body.empty() ? "" : table_excerpt(message.body, 60));
    }
  }

 private:
  static std::string group_cell(const MessageSummary& message) { return table_excerpt(message.group_id, 40); }
  static std::string detail_cell(const MessageSummary& message) {
    std::string text = state_detail(message);
    if (!message.unique_key.empty()) text.append(text.empty() ? "key " : ", key ").append(message.unique_key);
    return table_excerpt(text, 60);
  }
  void print_row(std::string_view id, std::string_view state, std::string_view sent_at,
                 std::string_view receives, std::string_view bytes, std::string_view group,
                 std::string_view detail, std::string_view body) const {
    std::cout << fmt::format("{:32}  {:9}  {:24}  {:8}  {:8}  {:{}}  {:{}}  {}\n", id, state, sent_at,
                             receives, bytes, group, group_width_, detail, detail_width_, body);
  }

  bool has_header_ = false;
  std::size_t group_width_ = std::string_view("group").size();
  std::size_t detail_width_ = std::string_view("detail").size();
};

void list_messages(const Common& common, const Queue& queue, const BrowseArguments& wanted) {
  const auto status = detail::enum_of_word<MessageStatus>(wanted.state);
  const auto read = [&](std::uint64_t after, std::size_t count) {
    return queue.allow_partial().list(
        {.status = status, .after = after, .max_messages = count, .stale_ok = wanted.stale});
  };
  MessageTable table;
  std::uint64_t listed = 0;
  MissingShards missing;
  const auto applied =
      read_message_pages(wanted.list_count.value_or(UINT64_MAX), missing, read, [&](const auto& messages) {
        listed += messages.size();
        if (!common.json) return table.print_page(messages);
        for (const MessageSummary& message : messages)
          print(common, summary_as_json(message, {.stale = wanted.stale}));
      });
  missing.check();
  if (listed == 0) hint_on_terminal(common, status ? "No message is in this state." : "The queue is empty.");
  if (listed == 0 && status == MessageStatus::parked) warn_of_parked_groups(common, queue);
  if (wanted.stale) say(common, fmt::format("as of entry {}", applied));
}

/// Indents valid JSON. It copies every token, because parsing would round numbers and drop repeated keys.
std::string indented_json(std::string_view text) {
  constexpr std::size_t indented_levels_max = 32;
  std::string out;
  std::size_t depth = 0;
  const auto break_line = [&] { out.append("\n").append(2 * std::min(depth, indented_levels_max), ' '); };
  char previous = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == ' ' || c == '\t' || c == '\n' || c == '\r') continue;
    const bool closes = c == '}' || c == ']';
    const bool has_opened = previous == '{' || previous == '[';
    if (closes) --depth;
    if (closes != has_opened || previous == ',') break_line();
    if (c == '{' || c == '[') ++depth;
    const std::size_t begin = at;
    if (c == '"') {
      for (++at; text[at] != '"'; ++at) at += text[at] == '\\' ? 1 : 0;
    }
    out.append(text.substr(begin, at + 1 - begin)).append(c == ':' ? " " : "");
    previous = c;
  }
  return out;
}

void get_message(const Common& common, const Queue& queue, const BrowseArguments& wanted) {
  if (wanted.raw && common.json) refuse_usage("--raw and --json cannot be combined");
  if (wanted.pretty && (wanted.raw || common.json))
    refuse_usage("--pretty cannot be combined with --raw or --json");
  const MessageId id = need(parse_message_id(wanted.id));
  MessageSummary message = need(queue.get(id, {.stale_ok = wanted.stale}));
  if (wanted.raw) {
    std::cout << body_for_output(message.body);
    return;
  }
  // Reading the queue's retention needs a quorum.
  if (message.is_dead_letter && !wanted.stale)
    message.expires_at = need(dead_letter_expiry(queue, message.id));
  Json fields = summary_as_json(message, {.stale = wanted.stale, .split_attributes = !common.json});
  fields["sqs_message_id"] = to_uuid(message.id);
  if (!common.json) {
    for (const char* key : {"sent_at_ms", "due_at_ms", "expires_at_ms", "first_sent_at_ms"})
      fields.erase(key);
    if (fields.contains("failures")) fields["failures"] = failure_in_brief(message.failure);
  }
  if (!wanted.pretty || !fields.contains("body")) return print(common, fields);
  fields.erase("body");
  print(common, fields);
  // The parser takes a NUL for the end of its input.
  const bool is_json = !message.body.contains('\0') && Json::accept(message.body);
  say(common, "\n" + (is_json ? indented_json(message.body) : message.body));
}

}  // namespace

Json summary_as_json(const MessageSummary& message, SummaryFormat format) {
  Json out{{"id", to_string(message.id)}, {"state", detail::enum_word(message.status)}};
  put_time_point(out, "sent_at", message.sent_at);
  if (message.due_at) put_time_point(out, "due_at", *message.due_at);
  if (message.expires_at) put_time_point(out, "expires_at", *message.expires_at);
  if (message.status == MessageStatus::in_flight) out["lease_left_ms"] = message.lease_left.count();
  out["priority"] = message.priority;
  if (!message.group_id.empty()) put_bytes(out, "group_id", message.group_id);
  if (!message.unique_key.empty()) put_bytes(out, "unique_key", message.unique_key);
  if (format.split_attributes)
    put_split_attributes(out, detail::split_attributes(message.attributes));
  else
    put_attributes(out, message.attributes);
  if (!message.failure.last_error.empty()) out["last_error"] = message.failure.last_error;
  out["receives"] = message.receive_count;
  out["bytes"] = message.size;
  if (const auto receives = detail::receives_before_death(message)) out["receives_before_death"] = *receives;
  put_failures(out, message.failure);
  if (format.stale) out["applied"] = message.applied;
  put_bytes(out, "body", message.body);
  return out;
}

std::uint32_t receives_to_show(const MessageSummary& message) {
  return detail::receives_before_death(message).value_or(message.receive_count);
}

std::string table_excerpt(std::string_view text, std::size_t size) {
  if (text.empty()) return "-";
  if (text.size() <= size) return printable(text);
  std::size_t end = size - 3;
  while (end + 6 > size && (static_cast<unsigned char>(text[end]) & 0xc0U) == 0x80U) --end;
  return printable(text.substr(0, end)) + "...";
}

void add_message_commands(CLI::App& app, const Common& common) {
  const CommandSet<BrowseArguments> commands{app, common};
  const auto& wanted = commands.wanted;
  const auto add = [&](const char* name, const char* description, auto run) {
    auto* command = commands(name, description, run, {.stale = &wanted->stale});
    command->add_flag(
        "--stale", wanted->stale,
        "In a cluster, read from the connected peer, even without a quorum; its data may be old");
    return command;
  };

  auto* command = add("peek", "Show the next ready messages without receiving them", peek_messages);
  command->add_option("-n,--count", wanted->peek_count, "Show up to this many messages");
  examples(command, {"peerq peek orders", "peerq peek orders --count 100 --json"});

  command = add("list", "List the messages of a queue, in all states or in one", list_messages);
  take_word(command->add_option("--state", wanted->state, "List only the messages in this state"),
            detail::enum_words<MessageStatus>());
  command->add_option("-n,--count", wanted->list_count, "List up to this many messages (default: all)");
  examples(command, {"peerq list orders --count 20", "peerq list orders --state parked --json"});

  command = add("get", "Show one message without receiving it", get_message);
  command->add_option("id", wanted->id, "Id of the message, or its SQS MessageId")->required();
  command->add_flag("--raw", wanted->raw, "Print only the body; byte for byte, except on a terminal");
  command->add_flag("--pretty", wanted->pretty, "Print the body last, on lines of its own; JSON is indented");
  examples(command, {"peerq get orders ID", "peerq get failed ID --pretty", "peerq get orders ID --raw"});
}

}  // namespace peerq::tool
