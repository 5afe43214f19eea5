#include "tools/peerq/commands/parameters.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <set>
#include <tuple>
#include <utility>

#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/parameters.hpp"
#include "peerq/sqs_rules.hpp"
#include "tools/peerq/export/values.hpp"

namespace peerq::tool {

namespace {

using detail::OptionChange;
using detail::OptionTopic;
using detail::OptionUnit;
using detail::QueueOption;
using detail::input::QueueList;
using Edit = decltype(Edits::named)::value_type;

/// Reads the value at once, so that a bad one is a usage error.
Edit parameter_edit(const QueueParameter& parameter, const std::string& flag, const std::string& typed,
                    const ParameterWarning& warning) {
  QueueOptions read;
  if (const auto done = parameter.read(flag, typed, read); !done) refuse_usage(done.error().detail);
  if (parameter.option->values.unit == OptionUnit::rate) {
    const double wanted = read_rate(typed).value();
    const std::string stored = parameter.write(read);
    if (std::abs(read_rate(stored).value() - wanted) > wanted / 1'000)
      warning(fmt::format("{} is rounded to {}", flag, stored));
  }
  return [parameter, flag, typed](QueueOptions& options) { parameter.read(flag, typed, options).value(); };
}

/// Adds options that read their values while the command line is parsed, and record them as edits.
class ParameterOptions {
 public:
  ParameterOptions(CLI::App& command, std::shared_ptr<Edits> edits, bool shows_defaults,
                   ParameterWarning warning)
      : command_(command),
        edits_(std::move(edits)),
        shows_defaults_(shows_defaults),
        warning_(std::move(warning)) {}

  const ParameterWarning& warning() const noexcept { return warning_; }

  /// The heading in the help for the options that follow.
  void section(const char* name) { section_ = name; }

  template <class Text = std::string>
  CLI::Option* option(const std::string& flag, const std::string& type, const std::string& help,
                      const std::function<Edit(const Text&)>& read) {
    const auto record = [read, edits = edits_](const Text& typed) { edits->named.push_back(read(typed)); };
    return command_.add_option_function<Text>(flag, record, help)->type_name(type)->group(section_);
  }
  /// Adds `--NAME VALUE`.
  void value(const QueueOption& row) {
    const QueueParameter parameter(row);
    const std::string flag = flag_of(row);
    option<std::string>(flag, parameter.form, std::string(row.help) + parameter.range,
                        [parameter, flag, warning = warning_](const std::string& typed) {
                          return parameter_edit(parameter, flag, typed, warning);
                        })
        ->default_str(shows_defaults_ ? parameter.write({}) : "");
  }
  /// Adds `--NAME` and `--no-NAME`.
  void toggle(const QueueOption& row) {
    const auto record = [set = row.field.set, edits = edits_](std::int64_t count) {
      edits->named.emplace_back([set, count](QueueOptions& options) { set(options, count > 0 ? 1 : 0); });
    };
    const std::string flags = fmt::format("--{0},!--no-{0}", flag_of(row).substr(2));
    command_.add_flag_function(flags, record, std::string(row.help))->group(section_);
  }

 private:
  CLI::App& command_;
  std::shared_ptr<Edits> edits_;
  bool shows_defaults_;
  ParameterWarning warning_;
  std::string section_;
};

/// Adds hidden options that only explain why an update cannot take them.
void refuse_placement(ParameterOptions& add) {
  add.section("");
  for (const QueueOption& option : detail::queue_option_table()) {
    if (option.change != OptionChange::ignored) continue;
    const char* const advice = option.name == "placement"
                                   ? "peerq queue spread makes a shared queue a spread one"
                                   : "to change it, create another queue";
    const std::string flag = flag_of(option);
    add.option<std::string>(flag, "", "", [flag, advice](const std::string&) -> Edit {
      refuse_usage(fmt::format("{} is fixed when a queue is created; {}", flag, advice));
    });
  }
}

/// The items replace a list without keys. They are added to one with keys, which `none` clears.
void read_list_items(const QueueList& list, const std::vector<std::string>& typed, QueueOptions& options,
                     const ParameterWarning& warning) {
  const std::string flag = flag_of(*list.option);
  if (!list.has_keys) list.clear(options);
  std::set<std::string> keys;
  for (const std::string& text : typed) {
    if (is_none(text)) {
      if (list.has_keys) list.clear(options);
      continue;
    }
    QueueList::Item item{{}, text};
    if (list.has_keys) {
      std::tie(item.key, item.text) = pair_of(text, flag + " must be KEY=VALUE or none");
      if (!keys.insert(item.key).second)
        warning(fmt::format("{} {} is given twice; the last value is used", flag, item.key));
    }
    if (const auto added = list.add(flag, item, options); !added) refuse_usage(added.error().detail);
  }
}

/// Reads the items at once, so that a bad one is a usage error.
Edit list_edit(const QueueList& list, const std::vector<std::string>& typed,
               const ParameterWarning& warning) {
  QueueOptions read;
  read_list_items(list, typed, read, warning);
  return [list, typed](QueueOptions& options) {
    read_list_items(list, typed, options, [](std::string_view) {});
  };
}

const char* heading_of(OptionTopic topic) {
  switch (topic) {
    case OptionTopic::creation: return "Fixed at creation";
    case OptionTopic::capacity: return "Capacity";
    case OptionTopic::timing:
    case OptionTopic::leases: return "Timing";
    case OptionTopic::deduplication: return "Deduplication";
    case OptionTopic::retries: return "Retries and dead letters";
    case OptionTopic::flow: return "Flow control";
    case OptionTopic::priorities: return "Priorities";
    case OptionTopic::tags: return "Tags";
  }
  return "";
}

void add_queue_option(ParameterOptions& add, const QueueOption& option) {
  using Texts = std::vector<std::string>;
  if (!option.item_name.empty()) {
    const QueueList list(option);
    const auto read = [list, warning = add.warning()](const Texts& typed) {
      return list_edit(list, typed, warning);
    };
    take_one_each(add.option<Texts>(flag_of(option), list.form, std::string(option.help), read));
  } else if (option.values.unit == OptionUnit::toggle) {
    add.toggle(option);
  } else {
    add.value(option);
  }
}

void add_queue_section(ParameterOptions& add, const char* heading, bool creates) {
  add.section(heading);
  for (const QueueOption& option : detail::queue_option_table()) {
    const bool can_change = option.change != OptionChange::fixed && option.change != OptionChange::ignored;
    if (heading_of(option.topic) == std::string_view(heading) && (creates || can_change))
      add_queue_option(add, option);
  }
}

Json shown_list(const QueueList& list, const QueueOptions& options) {
  if (list.has_keys) return list.option->field.pairs.get(options);
  Json out = Json::array();
  for (const QueueList::Item& item : list.items(options)) out.push_back(item.text);
  return out;
}

}  // namespace

std::shared_ptr<Edits> add_parameters(CLI::App& command, bool creates, const ParameterWarning& warning) {
  auto edits = std::make_shared<Edits>();
  ParameterOptions add(command, edits, creates, warning);
  std::set<std::string_view> headings;
  for (unsigned topic = 0; topic <= static_cast<unsigned>(OptionTopic::tags); ++topic) {
    const char* const heading = heading_of(static_cast<OptionTopic>(topic));
    if (headings.insert(heading).second) add_queue_section(add, heading, creates);
  }
  const auto use_sqs_defaults = [edits, creates](std::int64_t count) {
    if (!creates) refuse_usage("--sqs-defaults applies only to a new queue; name the options to change");
    edits->has_sqs_defaults = count > 0;
  };
  command
      .add_flag_function(
          "--sqs-defaults", use_sqs_defaults,
          "Create it with the defaults of SQS: messages of up to 1 MiB, which are deleted after "
          "4 days")
      ->group(creates ? "SQS" : "");
  if (!creates) refuse_placement(add);
  return edits;
}

std::shared_ptr<Edits> add_topic_parameters(CLI::App& command) {
  constexpr std::pair<const char*, const char*> helps[] = {
      {"type", "In a fifo topic every message needs a group, and fifo queues can subscribe"},
      {"partitions", "Number of partitions of the topic and its new subscribers"},
      {"placement", "Whether the topic and its subscribers are on the shared shard or spread over their own"},
      {"beside", "Store the topic on the shards of this queue or topic"}};
  auto edits = std::make_shared<Edits>();
  ParameterOptions add(command, edits, true, [](const std::string&) {});
  add.section(heading_of(OptionTopic::creation));
  for (const auto& [name, help] : helps) {
    const QueueOption& option = detail::queue_option(name);
    add.value(option);
    command.get_option(flag_of(option))->description(help + QueueParameter(option).range);
  }
  return edits;
}

QueueOptions edited(QueueOptions options, const Edits& edits) {
  for (const auto& edit : edits.named) edit(options);
  return options;
}

QueueOptions options_of_new_queue(QueueOptions defaults, const Edits& edits) {
  if (edits.has_sqs_defaults) detail::apply_sqs_defaults(defaults);
  return edited(std::move(defaults), edits);
}

Json placement_of(const QueueOptions& options) {
  if (options.durability != Durability::sync) return nullptr;
  const bool is_unset = options.placement == QueuePlacement::unset;
  return detail::enum_word(is_unset ? QueuePlacement::shared : options.placement);
}

Json parameters_of(const QueueOptions& options) {
  Json out;
  for (const QueueOption& option : detail::queue_option_table()) {
    const std::string key = exported::option_key(option);
    // Lists and the placement are shown differently than they are exported.
    if (!option.item_name.empty()) {
      out[key] = shown_list(QueueList(option), options);
    } else if (option.name == "placement") {
      out[key] = placement_of(options);
    } else if (option.change != OptionChange::ignored) {
      out[key] = exported::option_json(option, options);
    }
  }
  return out;
}

std::string flag_of(const QueueOption& option) {
  std::string flag = fmt::format("--{}", option.item_name.empty() ? option.name : option.item_name);
  std::ranges::replace(flag, '_', '-');
  return flag;
}

}  // namespace peerq::tool
