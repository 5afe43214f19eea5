// Follows each row of the table of queue options through the C++ API, the wire and the disk. The tool, C and
// Python are in tests/interfaces/python/test_queue_options.py.

#include "peerq/base/queue_option_table.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <iterator>
#include <set>
#include <string>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "integration/support/opened.hpp"
#include "peerq/base/queue_counters.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/rows/queue_rows.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {
namespace option_table {

using peerq::detail::OptionChange;
using peerq::detail::OptionUnit;
using peerq::detail::queue_option_table;
using peerq::detail::QueueOption;

struct AnyField {
  template <class Field>
  operator Field() const {  // NOLINT(google-explicit-constructor): it initialises any field
    return {};
  }
};

/// The number of fields of an aggregate is the most initialisers that it takes.
template <class Struct, class... Fields>
constexpr std::size_t count_fields() {
  if constexpr (requires { Struct{Fields()..., AnyField()}; }) {
    return count_fields<Struct, Fields..., AnyField>();
  } else {
    return sizeof...(Fields);
  }
}

/// Valid options in which this one has a value other than its default. A number is as large as it may be.
QueueOptions sample(const QueueOption& option) {
  QueueOptions options;
  switch (option.values.unit) {
    case OptionUnit::toggle: option.field.set(options, 1 - *option.field.get(options)); break;
    case OptionUnit::choice: option.field.set(options, option.field.words().size() - 1); break;
    case OptionUnit::queue_name: option.field.set_name(options, "other"); break;
    case OptionUnit::weights: options.weights.fill(limits::weight_max); break;
    case OptionUnit::windows: options.windows = {{.from = 9h, .to = 17h, .days = 3}}; break;
    case OptionUnit::tags: options.tags = {{"team", "night"}}; break;
    default: option.field.set(options, option.values.max);
  }
  if (option.field.equal(options, {})) option.field.set(options, option.values.min);
  if (options.home != 0) options.durability = Durability::interval;
  REQUIRE_FALSE(option.field.equal(options, {}));
  return options;
}

template <class Command>
Command through_entry(const Command& command) {
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  const std::vector<engine::Command> commands{{{}, command}};
  return std::get<Command>(decoder->decode(codec->encode_entry({}, commands)).value().commands[0].body);
}

QueueOptions through_row(const QueueOptions& options) {
  engine::CatalogQueueRow row;
  row.config.options = options;
  if (options.placement == QueuePlacement::spread) row.config.shards.emplace_back();
  std::string bytes;
  engine::encode_row(row, bytes);
  engine::CatalogQueueRow read;
  REQUIRE(engine::decode_row(as_bytes(bytes), read));
  return read.config.options;
}

void check_formats(const QueueOptions& options, std::uint16_t version) {
  CHECK(through_entry(engine::CreateQueue{"q", options}).options == options);
  if (!options.beside.empty()) return;  // it exists only in that command
  const engine::UpdateQueue update{"q", {}, options};
  engine::Configure configure;
  configure.config.options = options;
  CHECK(through_entry(update).options == options);
  CHECK(through_entry(configure).config.options == options);
  CHECK(through_row(options) == options);
  CHECK(engine::feature_of(engine::CreateQueue{"q", options}).version == version);
  CHECK(engine::feature_of(update).version == version);
  CHECK(engine::feature_of(configure).version == version);
}

QueueOptions of_newer_version() { return {.unknown_options = {{9'000, "value"}, {9'001, ""}}}; }

/// Bypasses the caller's own validation, as a newer client would.
Error create_with_newer_option(const QueueService& service) {
  const auto& state = peerq::detail::Access::state(service);
  return peerq::detail::execute(*state, engine::CreateQueue{"newer", of_newer_version()}).error();
}

TEST_CASE("every queue option and every counter is in its table") {
  std::set<std::string_view> names;
  for (const QueueOption& option : queue_option_table()) {
    CAPTURE(option.name);
    QueueDeclaration declaration;
    option.field.declare(sample(option), declaration);
    QueueOptions changed;
    option.field.apply(declaration, changed);
    const auto differs = [&changed](const QueueOption& row) { return !row.field.equal(changed, {}); };
    CHECK(std::ranges::count_if(queue_option_table(), differs) == 1);  // no two rows share a field
    CHECK(names.insert(option.name).second);
    CHECK_FALSE(option.help.empty());
  }
  constexpr std::size_t without_row = 4;  // retry, rate, group_rate and unknown_options
  constexpr std::size_t of_rate = count_fields<RateLimit>() - 1;  // needs_unit holds nothing
  constexpr std::size_t nested = count_fields<RetryPolicy>() + 2 * of_rate;
  CHECK(names.size() == count_fields<QueueOptions>() - without_row + nested);

  constexpr std::size_t other_statistics = 6;  // oldest_age, four flags and missing_shards
  CHECK(std::size(peerq::detail::queue_counters<QueueStatistics>) ==
        count_fields<QueueStatistics>() - other_statistics);
}

TEST_CASE("each queue option passes through a log entry and a stored row") {
  for (const QueueOption& option : queue_option_table()) {
    CAPTURE(option.name);
    check_formats(sample(option), option.entry_version);
  }
}

TEST_CASE("each queue option is declared, and survives reopening", "[api][ways][not_spread]") {
  Opened opened;
  REQUIRE(opened.node.create_queue("other", {.placement = QueuePlacement::spread}));
  for (const QueueOption& option : queue_option_table()) {
    CAPTURE(option.name);
    const QueueOptions wanted = sample(option);
    QueueDeclaration declaration{.durability = wanted.durability};
    option.field.declare(wanted, declaration);
    if (option.change == OptionChange::allowed) REQUIRE(opened.node.create_queue(option.name));
    REQUIRE(opened.node.declare_queue(option.name, declaration).error().text() == Error().text());
  }
  opened.reopen();
  for (const QueueOption& option : queue_option_table()) {
    CAPTURE(option.name);
    QueueOptions expected = sample(option);
    if (!expected.beside.empty()) expected = {.placement = QueuePlacement::spread};
    if (expected.type == QueueType::fifo) {
      expected.poison = Poison::park_group;
      expected.tags["peerq:poison"] = "default";
    }
    CHECK(opened.node.describe_queue(option.name).value().options == expected);
  }
}

TEST_CASE(
    "a stored update of an early client keeps each numbered queue option, and replaces each other one") {
  const engine::UpdateQueue update{.name = "q", .queue = {}, .options = {}, .keeps_numbered_options = true};
  for (const QueueOption& option : queue_option_table()) {
    if (option.number == 0 && option.change != OptionChange::allowed) continue;
    CAPTURE(option.name);
    engine::QueueConfig queue;
    queue.options = sample(option);
    CHECK(option.field.equal(engine::as_updated(queue, update), queue.options) == (option.number != 0));
  }
}

TEST_CASE("the error about a queue option names it (S6, S9)") {
  for (const QueueOption& option : queue_option_table()) {
    if (!option.values.is_number()) continue;
    CAPTURE(option.name);
    const std::uint64_t value = *option.field.get(sample(option));
    QueueOptions options;
    option.field.set(options, value);
    const std::string mark = '`' + std::string(option.name) + '`';
    if (option.change != OptionChange::ignored)
      CHECK(engine::first_difference({}, options).starts_with(mark));
    const Error changed = engine::validate_change("q", {}, options, false);
    CHECK(changed.detail.starts_with(mark) == (option.change == OptionChange::fixed));

    const bool is_choice = option.values.unit == OptionUnit::choice;
    if (option.values.max == option.field.type_max) continue;
    option.field.set(options, is_choice ? option.field.words().size() : option.values.max + 1);
    CHECK(engine::validate(options).detail.starts_with(mark));
    CHECK(peerq::detail::first_invalid_option(options) == &option);
  }
}

TEST_CASE("the list of numbered queue options has fixed bytes, and keeps unknown numbers") {
  using namespace std::string_literals;
  const std::string first = "\x28\x23\0\0\5\0\0\0value"s;
  const std::string second = "\x29\x23\0\0\0\0\0\0"s;
  CHECK(peerq::detail::encode_numbered_options({}).empty());
  CHECK(peerq::detail::encode_numbered_options(of_newer_version()) == first + second);
  check_formats(of_newer_version(), 0);
  for (const std::string& malformed :
       {second + first, first + first, first.substr(0, 12), std::string(8, '\0')}) {
    QueueOptions options;
    CHECK_FALSE(peerq::detail::decode_numbered_options(malformed, options));
  }
}

TEST_CASE("a queue option with an unknown number is refused (S53)", "[api][ways][not_spread]") {
  Opened opened;
  CHECK(create_with_newer_option(opened.node).text() ==
        "not_supported: the queue option with number 9000 is unknown to this version of peerq; upgrade it");
  CHECK(opened.node.open_queue("newer").error() == errc::queue_not_found);
}

}  // namespace option_table
}  // namespace
}  // namespace peerq::test
