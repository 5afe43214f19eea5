#include "bindings/c/options.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <span>

#include "api/arguments.hpp"
#include "peerq/base/input.hpp"
#include "peerq/detail/parameters.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/validate.hpp"

namespace peerq::c {

namespace {

namespace input = detail::input;

/// The system clock counts nanoseconds, and overflows in 2262.
constexpr std::uint64_t unix_ms_max = 9'000'000'000'000;

/// `attribute.` for `attribute.KEY`; empty for a plain name.
std::string_view prefix_of(std::string_view name) { return name.substr(0, name.find('.') + 1); }

Result<Milliseconds> read_option_duration(std::string_view text) { return input::read_duration(text); }

bool is_repeatable_option(std::string_view name) {
  const auto has_name = [name](const peerq::detail::QueueOption& option) {
    return option.item_name == name && option.field.pairs.get == nullptr;
  };
  return name == "peers" || name == "subjects" ||
         std::ranges::any_of(peerq::detail::queue_option_table(), has_name);
}

void set_option(peerq_options* options, const char* name, std::string_view value) {
  auto& to = use_handle<OptionsHandle>(options, "options");
  std::string spelled(text_argument(name, "name"));
  for (char& c : spelled) {
    if (c == '.') break;
    if (c == '-') c = '_';
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  if (spelled.empty()) refuse_argument("name", "is empty");
  // A program may set an option again for each message, so the old value must not pile up.
  const auto old = std::ranges::find(to.pairs, spelled, &Pairs::value_type::first);
  if (old == to.pairs.end() || is_repeatable_option(spelled)) {
    to.pairs.emplace_back(std::move(spelled), value);
  } else {
    old->second = value;
  }
}

}  // namespace

OptionReader::OptionReader(const peerq_options* options) {
  if (options == nullptr) return;
  const Pairs& pairs = use_handle<OptionsHandle>(options, "options").pairs;
  if (!pairs.empty()) given_ = &pairs;
}

bool OptionReader::add_known(std::string_view name) {
  if (given_ == nullptr) return false;
  PEERQ_ASSERT(known_count_ < known_.size());
  known_[known_count_++] = name;
  return true;
}

const std::string* OptionReader::value(std::string_view name) {
  if (!add_known(name)) return nullptr;
  const auto found = std::ranges::find(*given_, name, &Pairs::value_type::first);
  return found == given_->end() ? nullptr : &found->second;
}

std::vector<std::string_view> OptionReader::all(std::string_view name) {
  std::vector<std::string_view> values;
  if (!add_known(name)) return values;
  for (const auto& [given, text] : *given_) {
    if (given == name) values.emplace_back(text);
  }
  return values;
}

Pairs OptionReader::keyed(std::string_view pattern) {
  Pairs found;
  if (!add_known(pattern)) return found;
  const std::string_view prefix = prefix_of(pattern);
  for (const auto& [given, text] : *given_) {
    if (given.starts_with(prefix)) found.emplace_back(given.substr(prefix.size()), text);
  }
  return found;
}

void OptionReader::bytes(std::string_view name, std::string& to) {
  if (const std::string* const given = value(name)) to = *given;
}

void OptionReader::text(std::string_view name, std::string& to) {
  bytes(name, to);
  if (to.contains('\0')) refuse(errc::invalid_argument, fmt::format("{} must not contain a zero byte", name));
}

void OptionReader::flag(std::string_view name, bool& to) {
  to = parsed(name, input::read_switch).value_or(to);
}

void OptionReader::duration(std::string_view name, Milliseconds& to) {
  to = parsed(name, read_option_duration).value_or(to);
}

void OptionReader::duration(std::string_view name, std::optional<Milliseconds>& to) {
  if (const auto given = parsed(name, read_option_duration)) to = given;
}

std::uint64_t OptionReader::size(std::string_view name, std::uint64_t otherwise) {
  return parsed(name, input::read_size).value_or(otherwise);
}

std::optional<std::uint64_t> OptionReader::number(std::string_view name, std::uint64_t min,
                                                  std::uint64_t max) {
  const std::string* const given = value(name);
  if (given == nullptr) return std::nullopt;
  return named(name, input::read_number(*given, min, max));
}

void OptionReader::finish(std::string_view call) const {
  if (given_ == nullptr) return;
  const std::span known(known_.data(), known_count_);
  for (const auto& pair : *given_) {
    const std::string_view prefix = prefix_of(pair.first);
    const auto matches = [&](std::string_view name) {
      return prefix.empty() ? name == pair.first : name.starts_with(prefix);
    };
    if (std::ranges::any_of(known, matches)) continue;
    refuse(errc::invalid_argument, fmt::format("{} has no option {}; its options are {}", call,
                                               engine::in_quotes(pair.first), fmt::join(known, ", ")));
  }
}

void read_message_options(OptionReader& in, SendOptions& options) {
  std::optional<Milliseconds> delay;
  in.duration("delay", delay);
  std::optional<Milliseconds> at = in.parsed("deliver_at", input::read_time);
  if (const auto ms = in.number("deliver_at_ms", 0, unix_ms_max)) {
    if (at) refuse(errc::invalid_argument, "deliver_at and deliver_at_ms are both set; use only one of them");
    at = Milliseconds(*ms);
  }
  if (delay || at) {  // either replaces both of a batch
    options.delay = delay;
    options.deliver_at.reset();
    if (at) options.deliver_at.emplace(*at);
  }
  in.duration("time_to_live", options.time_to_live);
  if (const auto priority = in.number("priority", 0, limits::priority_max))
    options.priority = static_cast<std::uint8_t>(*priority);
  in.bytes("group_id", options.group_id);
  in.bytes("deduplication_id", options.deduplication_id);
  in.bytes("unique_key", options.unique_key);
  in.bytes("correlation_id", options.correlation_id);
  in.text("reply_to", options.reply_to);
  in.bytes("subject", options.subject);
  read_attributes(in, options.attributes);
}

void read_attributes(OptionReader& in, Attributes& attributes) {
  for (auto& [key, value] : in.keyed("attribute.KEY"))
    attributes.insert_or_assign(std::move(key), std::move(value));
}

std::optional<Milliseconds> read_timeout(OptionReader& in) {
  std::optional<Milliseconds> timeout;
  in.duration("timeout", timeout);
  Result<void>(detail::check_timeout(timeout)).value();
  return timeout;
}

SendOptions read_send(const peerq_options* options, std::string_view call) {
  SendOptions sending;
  if (options == nullptr) return sending;
  OptionReader in(options);
  read_message_options(in, sending);
  sending.timeout = read_timeout(in);
  in.finish(call);
  return sending;
}

std::vector<Message> read_messages(const void* const* bodies, const std::size_t* sizes,
                                   const peerq_options* const* each, std::size_t count,
                                   const SendOptions& common) {
  std::vector<Message> messages;
  if (count == 0) return messages;
  if (count > messages.max_size()) refuse_argument("count", "is too large");
  if (bodies == nullptr) refuse_argument("bodies", "is null");
  if (sizes == nullptr) refuse_argument("sizes", "is null");
  messages.reserve(count);
  for (std::size_t i = 0; i < count; ++i) {
    try {
      messages.push_back({std::string(bytes_argument(bodies[i], sizes[i], "body")), common});
      if (each == nullptr || each[i] == nullptr) continue;
      OptionReader own(each[i]);
      read_message_options(own, messages.back().options);
      own.finish("a message");
    } catch (const BadResult& failure) {
      if (count == 1) throw;
      refuse(failure.error().code, fmt::format("message {}: {}", i, failure.error().detail));
    }
  }
  const auto has_common_id = [&common](const Message& message) {
    return message.options.deduplication_id == common.deduplication_id &&
           message.options.unique_key == common.unique_key;
  };
  const auto sharing = static_cast<std::size_t>(std::ranges::count_if(messages, has_common_id));
  validate_shared_options(common, sharing).value();
  return messages;
}

SendBatch read_send_batch(const void* const* bodies, const std::size_t* sizes,
                          const peerq_options* const* each, std::size_t count, const peerq_options* options,
                          std::string_view call) {
  check_count(count, "messages");
  SendBatch batch;
  SendOptions common;
  OptionReader in(options);
  read_message_options(in, common);
  in.flag("atomic", batch.options.atomic);
  batch.options.timeout = read_timeout(in);
  in.finish(call);
  batch.messages = read_messages(bodies, sizes, each, count, common);
  return batch;
}

void check_count(std::size_t count, std::string_view what) {
  Result<void>(detail::check_batch(count, what)).value();
}

void append_list(std::string_view list, std::vector<std::string>& items) {
  while (!list.empty()) {
    const std::string_view item = list.substr(0, list.find(','));
    if (!input::folded(item).empty()) items.emplace_back(item);
    list.remove_prefix(std::min(item.size() + 1, list.size()));
  }
}

QueueDeclaration read_declaration(OptionReader& in) {
  QueueDeclaration declaration;
  QueueOptions values;
  for (const input::QueueParameter& parameter : input::queue_parameters()) {
    const std::string* const given = in.value(parameter.name);
    if (given == nullptr) continue;
    parameter.read(parameter.name, *given, values).value();
    parameter.option->field.declare(values, declaration);
  }
  for (const input::QueueList& list : input::queue_lists()) {
    Pairs given;
    if (list.has_keys) {
      given = in.keyed(list.pattern);
    } else {
      for (const std::string_view text : in.all(list.pattern)) given.emplace_back("", text);
    }
    for (const auto& [key, text] : given) {
      if (list.has_keys || !input::is_none(text))
        list.add(list.option->item_name, {key, text}, values).value();
    }
    if (!given.empty()) list.option->field.declare(values, declaration);
  }
  return declaration;
}

Pairs declaration_pairs(const QueueOptions& options) {
  Pairs pairs;
  for (const input::QueueParameter& parameter : input::queue_parameters()) {
    std::string text = parameter.write(options);
    if (!text.empty()) pairs.emplace_back(parameter.name, std::move(text));
  }
  for (const input::QueueList& list : input::queue_lists()) {
    const std::string prefix = std::string(list.option->item_name) + (list.has_keys ? "." : "");
    for (const auto& [key, text] : list.items(options)) pairs.emplace_back(prefix + key, text);
  }
  return pairs;
}

}  // namespace peerq::c

using namespace peerq::c;

int peerq_options_new(peerq_options** options, peerq_error** error) {
  return returning(options, "options", error, [&] { return std::make_unique<OptionsHandle>(); });
}

int peerq_options_set(peerq_options* options, const char* name, const char* value, peerq_error** error) {
  return guarded(error, [&] { set_option(options, name, text_argument(value, "value")); });
}

int peerq_options_set_bytes(peerq_options* options, const char* name, const void* value, size_t size,
                            peerq_error** error) {
  return guarded(error, [&] { set_option(options, name, bytes_argument(value, size, "value")); });
}

void peerq_options_free(peerq_options* options) { free_handle<OptionsHandle>(options); }

int peerq_parse_duration(const char* text, int64_t* milliseconds, peerq_error** error) {
  return guarded(error, [&] {
    if (milliseconds == nullptr) refuse_argument("milliseconds", "is null");
    *milliseconds = read_option_duration(text_argument(text, "text")).value().count();
  });
}
