// peerq send and peerq publish.
//
// A line is sent without its LF or CRLF, and without a byte-order mark. A CR alone ends no line. It is part
// of the body among several lines that end in LF, and is refused otherwise. With --json, publish prints the
// number of `queues` for each message.

#include "tools/peerq/commands/send.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <iostream>
#include <optional>
#include <utility>
#include <variant>

#include "peerq/detail/message_checks.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct SendArguments {
  /// The name of the queue or topic.
  std::string target;
  bool is_publish = false;
  std::vector<std::string> bodies;
  std::vector<std::string> files;
  bool lines = false;
  bool keep_empty = false;
  std::string deduplication_id;
  std::string unique_key;
  std::string subject;
  std::optional<std::int64_t> delay_ms;
  std::optional<std::int64_t> deliver_at_ms;
  MessageArguments message;
};

/// Where a message came from, such as "line 7".
struct MessageOrigin {
  std::string_view kind;
  std::uint64_t number = 0;
};

using SendTarget = std::variant<Queue, Topic>;

struct SendBatchLimits {
  std::uint64_t messages = limits::send_entries_max;
  std::uint64_t bytes = limits::send_bytes_max;
};

/// Consumers can make room in a bounded queue only between two batches.
constexpr std::uint64_t bounded_batch_max = 100;

/// Any subscriber may be bounded.
SendBatchLimits batch_limits_of(const Topic&) {
  // The copies of such a batch fit into one call for any number of subscribers, with room for their encoding.
  return {.messages = bounded_batch_max, .bytes = limits::publish_bytes_max / limits::subscribers_max / 2};
}

/// A batch waits in a full `block` queue until all of it fits (S15). So it must be small enough that slow
/// consumers make its room within one timeout, and that they need not empty the queue for it.
SendBatchLimits batch_limits_of(const Queue& queue) {
  const QueueOptions options = need(queue.options());
  if (!options.max_messages && !options.max_bytes) return {};
  return {
      .messages = std::min(options.max_messages.value_or(UINT64_MAX) / 2, bounded_batch_max),
      .bytes = std::min<std::uint64_t>(options.max_bytes.value_or(UINT64_MAX) / 2, limits::send_bytes_max)};
}

/// Sends or publishes messages in batches, and counts what became of them.
class BatchSender {
 public:
  BatchSender(SendTarget target, SendOptions options, const Common& common)
      : target_(std::move(target)),
        limits_(std::visit([](const auto& to) { return batch_limits_of(to); }, target_)),
        options_(std::move(options)),
        common_(common) {
    for (const auto& [key, value] : options_.attributes) attribute_bytes_ += key.size() + value.size();
    if (!options_.subject.empty()) attribute_bytes_ += subject_attribute.size() + options_.subject.size();
  }

  void add(std::string body, MessageOrigin origin) {
    need(validate_shared_options(options_, batch_.size() + 1));
    const std::size_t bytes = body.size() + attribute_bytes_;
    if (batch_.size() >= limits_.messages || bytes_ + bytes > limits_.bytes) flush();
    bytes_ += bytes;
    batch_.push_back({std::move(body), options_});
    origins_.push_back(origin);
  }

  /// Call it when more input may follow. A message with an id or key is held until the end of the input,
  /// because a second one refuses both.
  void flush_early() {
    if (validate_shared_options(options_, batch_.size() + 1)) flush();
  }

  /// Throws `Failure` if a message is refused. The others of its batch may have been sent.
  void flush() {
    if (batch_.empty()) return;
    if (is_publish()) {
      report(need(std::get<Topic>(target_).publish_each(batch_)));
    } else {
      report(need(std::get<Queue>(target_).send_each(batch_)));
    }
    batch_.clear();
    origins_.clear();
    bytes_ = 0;
    show_progress(summary());
  }

  std::string summary() const {
    std::string text = fmt::format("{} {}", verb(), accepted_);
    if (duplicates_ != 0) text += ", " + count_with_noun(duplicates_, "duplicate");
    if (unmatched_ != 0) text += fmt::format("; {} matched no subscriber", unmatched_);
    return text;
  }

 private:
  bool is_publish() const noexcept { return std::holds_alternative<Topic>(target_); }
  const char* verb() const noexcept { return is_publish() ? "published" : "sent"; }

  template <class Outcome>
  void report(const std::vector<Result<Outcome>>& results) {
    if (common_.json) end_progress();
    for (const Result<Outcome>& outcome : results) {
      if (!outcome) continue;
      ++(outcome->deduplicated ? duplicates_ : accepted_);
      report_one(*outcome);
    }
    std::cout.flush();
    check_refusals(results);
  }

  void report_one(const Sent& sent) const {
    if (common_.json) print(common_, Json{{"id", to_string(sent.id)}, {"deduplicated", sent.deduplicated}});
  }

  /// Warns at the first unmatched message, because a stream of lines may never reach its summary.
  void report_one(const Published& published) {
    if (common_.json)
      print(common_, Json{{"queues", published.queues}, {"deduplicated", published.deduplicated}});
    if (published.queues != 0) return;
    if (unmatched_ == 0) {
      warn(common_, fmt::format("a message matched no subscriber and was not stored; see peerq topic show {}",
                                std::get<Topic>(target_).name()));
    }
    ++unmatched_;
  }

  /// Names the first refused message and, if later ones were sent all the same, the last of those.
  template <class Outcome>
  void check_refusals(const std::vector<Result<Outcome>>& results) const {
    std::size_t first = 0;
    while (first < results.size() && results[first]) ++first;
    if (first == results.size()) return;
    const auto name = [&](std::size_t i) {
      return fmt::format("{} {}", origins_[i].kind, origins_[i].number);
    };
    std::size_t last_sent = 0;
    std::vector<std::string> refused;
    for (std::size_t i = first; i < results.size(); ++i) last_sent = results[i] ? i : last_sent;
    for (std::size_t i = first; i == first || i < last_sent; ++i) {
      if (!results[i]) refused.push_back(name(i));
    }
    std::string what = fmt::format("{} failed", fmt::join(refused, ", "));
    if (last_sent != 0) what += fmt::format(" (the others up to {} were {})", name(last_sent), verb());
    // The result of an invalid message names its position in the batch, which means nothing to the user.
    Error error =
        std::visit([&](const auto& to) { return detail::check_before_send(to, batch_[first]); }, target_);
    if (error == errc::ok) error = results[first].error();
    throw Failure{{error.code, what + ": " + cause_of_error(error)}};
  }

  const SendTarget target_;
  const SendBatchLimits limits_;
  const SendOptions options_;
  const Common& common_;
  std::size_t attribute_bytes_ = 0;
  std::vector<Message> batch_;
  std::vector<MessageOrigin> origins_;
  std::size_t bytes_ = 0;
  std::uint64_t accepted_ = 0;
  std::uint64_t duplicates_ = 0;
  std::uint64_t unmatched_ = 0;
};

bool is_input_ready() {
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  return ::poll(&input, 1, 0) == 1;
}

/// Sends what has arrived before it waits for more, so `tail -f log | peerq send lines` holds nothing back.
void send_input_lines(const Common& common, bool keep_empty, BatchSender& sender) {
  const bool typed = ::isatty(STDIN_FILENO) == 1;
  if (typed) hint_on_terminal(common, "Type one message per line. Ctrl-D ends the input.");
  LineReader reader(STDIN_FILENO, "standard input", limits::max_message_size_max,
                    {.keep_empty = keep_empty, .is_binary = true});
  const auto before_read = [&] {
    if (is_input_ready()) return;
    sender.flush_early();
    if (typed) end_progress();
  };
  const auto next_line = [&] {
    auto line = reader.next(before_read);
    if (!line) sender.flush_early();  // the lines before one that cannot be read
    return need(std::move(line));
  };
  std::uint64_t lines = 0;
  // A file whose lines end in CR looks like one line, so such a first line waits for a second.
  std::optional<std::pair<std::string, MessageOrigin>> held;
  for (; auto line = next_line(); ++lines) {
    if (reader.number() == 1 && (line->starts_with("\xFF\xFE") || line->starts_with("\xFE\xFF")))
      throw Failure{{errc::invalid_argument,
                     "standard input is UTF-16 text; save it as UTF-8, or use --file for binary data"}};
    const MessageOrigin origin{"line", reader.number()};
    if (auto first = std::exchange(held, std::nullopt)) sender.add(std::move(first->first), first->second);
    if (lines == 0 && line->contains('\r')) {
      held.emplace(std::move(*line), origin);
    } else {
      sender.add(std::move(*line), origin);
    }
  }
  if (held) {
    throw Failure{{errc::invalid_argument,
                   "standard input is one line with carriage returns inside; end each line with LF or CRLF, "
                   "or send one message with --file -"}};
  }
  sender.flush_early();
  end_progress();
  if (reader.number() == lines) return;
  warn(common, fmt::format("skipped {}; --keep-empty sends empty lines",
                           count_with_noun(reader.number() - lines, "empty line")));
}

void send_everything(const Common& common, const SendArguments& wanted, BatchSender& sender) {
  std::uint64_t number = 0;
  for (const std::string& body : wanted.bodies) {
    if (body == "-")
      send_input_lines(common, wanted.keep_empty, sender);
    else
      sender.add(body, {"message", ++number});
  }
  number = 0;
  for (const std::string& file : wanted.files) sender.add(read_message_body(file), {"file", ++number});
  if (wanted.lines || (wanted.bodies.empty() && wanted.files.empty()))
    send_input_lines(common, wanted.keep_empty, sender);
  sender.flush();
}

SendTarget open_send_target(QueueService& service, const SendArguments& wanted) {
  if (wanted.is_publish) return need(service.open_topic(wanted.target));
  return need(service.open_queue(wanted.target));
}

void send_messages(const Common& common, const SendArguments& wanted) {
  if (wanted.delay_ms && wanted.deliver_at_ms) refuse_usage("--delay and --at cannot be combined");
  SendOptions options = wanted.message.send_options();
  options.deduplication_id = wanted.deduplication_id;
  options.unique_key = wanted.unique_key;
  options.subject = wanted.subject;
  if (wanted.delay_ms) options.delay = Milliseconds(*wanted.delay_ms);
  if (wanted.deliver_at_ms)
    options.deliver_at = std::chrono::system_clock::time_point(Milliseconds(*wanted.deliver_at_ms));
  Reached service = reach(common);
  if (!wanted.is_publish) service.check_outlasts_command(wanted.target);
  BatchSender sender(open_send_target(service, wanted), std::move(options), common);
  try {
    send_everything(common, wanted, sender);
  } catch (Failure& failure) {
    failure.error.detail = fmt::format("{}, then {}", sender.summary(), cause_of_error(failure.error));
    throw;
  }
  end_progress();
  say(common, sender.summary());
  need(service.close());  // with --dir, this writes the messages of an `interval` queue
}

/// Adds all that follows the name of the queue or topic.
void add_send_inputs(CLI::App& command, SendArguments& wanted) {
  command
      .add_option("body", wanted.bodies,
                  "One message each. With - or no body, each non-empty line of standard input is a message")
      ->default_str("");
  take_one_each(
      command.add_option("-f,--file", wanted.files,
                         "Send a file as one message, byte for byte; - is standard input; repeatable"));
  command.add_flag("-i,--lines", wanted.lines, "Also send the lines of standard input");
  command.add_flag("--keep-empty", wanted.keep_empty, "Send empty lines too, as empty messages");
  take_time(command.add_option("--delay", wanted.delay_ms, "Deliver only after this time has passed"));
  take_timestamp(command.add_option("--at,--deliver-at", wanted.deliver_at_ms,
                                    "Deliver only from this time on, such as 2030-01-31T09:00:00Z"));
  command.add_option("--deduplication-id", wanted.deduplication_id,
                     "Id of a single message; the queue's --deduplication-mode says which repeat is kept");
  command.add_option("--unique-key", wanted.unique_key,
                     "Key of a single message; a queue needs the mode keep_first or keep_last for it");
  command.add_option("--subject", wanted.subject,
                     "Subject, by which the subscribers of a topic select messages");
  wanted.message.add_to(command);
}

}  // namespace

std::string read_message_body(const std::string& path) {
  const int file = path == "-" ? STDIN_FILENO : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  std::string body;
  std::array<char, 65'536> part{};
  ssize_t size = file < 0 ? -1 : 1;
  while (size > 0 && body.size() <= limits::max_message_size_max) {
    size = ::read(file, part.data(), part.size());
    if (size > 0) body.append(part.data(), static_cast<std::size_t>(size));
  }
  const int error = errno;
  if (file > STDIN_FILENO) ::close(file);
  const std::string name = path == "-" ? "standard input" : path;
  if (size < 0) refuse_usage(fmt::format("cannot read {}: {}", name, std::strerror(error)));
  if (body.size() > limits::max_message_size_max) {
    fail_with(errc::message_too_large, fmt::format("{} is larger than {}, the limit for any message", name,
                                                   size_text(limits::max_message_size_max)));
  }
  return body;
}

void MessageArguments::add_to(CLI::App& command) {
  command.add_option("-g,--group", options_.group_id, "Message group; a FIFO queue requires one");
  take_number(command.add_option("--priority", priority_, "From 0 to 9; 9 is delivered first"), 0,
              limits::priority_max);
  take_time(command.add_option("--ttl,--time-to-live", time_to_live_ms_,
                               "Expire a message this long after it becomes ready (default: the queue's)"));
  add_texts(command, "-a,--attribute", attributes_, "KEY=VALUE", "Attach an attribute; repeatable");
  command.add_option("--reply-to", options_.reply_to, "Name of the queue that a reply should go to");
  command.add_option("--correlation-id", options_.correlation_id,
                     "Id that connects a reply with its request");
}

SendOptions MessageArguments::send_options() const {
  SendOptions options = options_;
  options.priority = static_cast<std::uint8_t>(priority_);
  if (time_to_live_ms_) options.time_to_live = Milliseconds(*time_to_live_ms_);
  for (const std::string& text : attributes_) {
    const auto [key, value] = pair_of(text, "--attribute must be KEY=VALUE");
    if (!options.attributes.emplace(key, value).second)
      refuse_usage(fmt::format("--attribute {} is given twice, but a key has only one value", key));
  }
  return options;
}

void add_send(CLI::App& app, const Common& common) {
  const auto wanted = std::make_shared<SendArguments>();
  auto* command = app.add_subcommand("send", "Send arguments, files or lines of standard input as messages");
  command->callback([wanted, &common] { send_messages(common, *wanted); });
  command->add_option("queue", wanted->target, "Name of the queue")->required();
  add_send_inputs(*command, *wanted);
  examples(command, {"peerq send orders 'two tickets'", "peerq send orders --file order.json --ttl 1h",
                     "peerq send orders reminder --at 2030-01-31T09:00:00Z",
                     "peerq send orders --group customer-17 --attribute source=web first second"});
}

void add_publish(CLI::App& app, const Common& common) {
  const auto wanted = std::make_shared<SendArguments>();
  wanted->is_publish = true;
  auto* command = app.add_subcommand("publish", "Send messages to every matching subscriber of a topic");
  command->callback([wanted, &common] { send_messages(common, *wanted); });
  command->add_option("topic", wanted->target, "Name of the topic")->required();
  add_send_inputs(*command, *wanted);
  examples(command, {"peerq publish orders 'two tickets'",
                     "peerq publish orders --subject paid.eu --file order.json"});
}

}  // namespace peerq::tool
