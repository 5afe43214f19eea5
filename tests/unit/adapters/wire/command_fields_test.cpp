// Each field of each command, through every codec.

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <string>
#include <string_view>
#include <variant>

#include "adapters/wire/protocol.hpp"
#include "adapters/wire/protocol_plain.hpp"
#include "adapters/wire/row_command.hpp"
#include "support/joined.hpp"
#include "unit/adapters/wire/command_variants.hpp"
#include "unit/adapters/wire/protocol_samples.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {
namespace {

using namespace std::string_view_literals;

/// Two commands embed a struct of which they use only a part.
engine::CommandBody without_unused_fields(engine::CommandBody body) {
  if (auto* put = std::get_if<engine::PutSchedule>(&body)) {
    put->item.sqs_rules = false;
    put->item.due = {};
    put->item.outcome_until = {};
    put->item.duplicate_of = {};
    put->item.past = {};
    put->item.subject = {};
    put->item.content_id = {};
    put->item.time_to_live_max_ms = 0;
    put->item.restarts_window = false;
  }
  if (auto* configure = std::get_if<engine::Configure>(&body)) {
    configure->config.shards = {};
    configure->config.family = {};
    configure->config.spreading = {};
  }
  return body;
}

void check_same_fields(const engine::CommandBody& arrived, const engine::CommandBody& sent) {
  const CommandValues actual(arrived);
  const CommandValues expected(sent);
  CHECK(actual.text == expected.text);
  INFO(expected.text);
  CHECK((actual.options == expected.options));
}

TEST_CASE("command fields: each one survives a log entry") {
  const auto decoder = codec().make_decoder();
  for (const CommandVariant& variant : command_variants()) {
    const engine::Command command{{}, variant.body};
    const auto entry = decoder->decode(codec().encode_entry({}, {&command, 1})).value();
    check_same_fields(entry.commands[0].body, without_unused_fields(variant.body));
  }
}

TEST_CASE("command fields: each one survives a call, in a plain frame or a general one") {
  const auto decoder = wire::make_frame_decoder();
  std::size_t plain_frames = 0;
  for (const CommandVariant& variant : command_variants()) {
    for (const bool in_order : {false, true}) {
      port::Call call;
      call.in_order = in_order;
      call.body = engine::Command{{SessionId(1), 2, PrincipalId(3)}, variant.body};
      if (!wire::encode_plain(call).empty()) ++plain_frames;
      const auto frame = decoder->decode(joined(protocol_codec().encode(call))).value();
      const auto& arrived = std::get<engine::Command>(std::get<port::Call>(*frame.message).body);
      check_same_fields(arrived.body, without_unused_fields(variant.body));
    }
  }
  // The send of one message as it is, and with another queue, payload or size.
  CHECK(plain_frames == 4);
}

template <class Body>
bool decodes_as_row(std::string_view bytes) {
  Body body;
  wire::RowCommandLists lists;
  return wire::decode_fields(as_bytes(bytes), body, lists);
}

template <class Body>
void check_as_row(const engine::CommandBody& sent) {
  if (!std::holds_alternative<Body>(sent)) return;
  const std::string bytes = wire::encode_fields(std::get<Body>(sent));
  Body arrived;
  wire::RowCommandLists lists;
  REQUIRE(wire::decode_fields(as_bytes(bytes), arrived, lists));
  check_same_fields(arrived, sent);
}

TEST_CASE("row commands: every type of field survives") {
  for (const CommandVariant& variant : command_variants()) {
    check_as_row<engine::Transact>(variant.body);
    check_as_row<engine::PutUser>(variant.body);
    check_as_row<engine::GrantRights>(variant.body);
    check_as_row<engine::ChangeMembers>(variant.body);
    check_as_row<engine::AwaitGroups>(variant.body);
  }
}

TEST_CASE("row commands: the last fields are left out while they have their defaults") {
  CHECK(wire::encode_fields(engine::GrantRights{"ann", "*", Right::look}) == "\3\0\0\0ann\1\0\0\0*\10"sv);
  CHECK(wire::encode_fields(engine::GrantRights{"", "*", {}}) == "\0\0\0\0\1\0\0\0*"sv);
  CHECK(wire::encode_fields(engine::GrantRights{}).empty());
}

TEST_CASE("row commands: malformed fields are refused") {
  CHECK(decodes_as_row<engine::GrantRights>("\0\0\0\0\0\0\0\0\1"sv));
  CHECK_FALSE(decodes_as_row<engine::GrantRights>("\0\0\0\0\0\0\0\0\1\1"sv));  // an unknown field
  CHECK_FALSE(decodes_as_row<engine::GrantRights>("\0\0\0\0\0\0\0\0\x80"sv));  // an unknown right
  CHECK_FALSE(decodes_as_row<engine::GrantRights>("\0\0"sv));                  // half a number
  CHECK_FALSE(decodes_as_row<engine::GrantRights>("\4\0\0\0ann"sv));           // a text that is cut off
  CHECK_FALSE(decodes_as_row<engine::ChangeMembers>("\xff"sv));                // an unknown verb
  CHECK_FALSE(decodes_as_row<engine::Transact>("\xff\xff\xff\xff"sv));         // a false count
  CHECK_FALSE(decodes_as_row<engine::AwaitGroups>("queue id\1\0\0\0x"sv));     // an invalid row
}

TEST_CASE("row commands: an entry ends with the kind and the fields, and is corrupt if either is wrong") {
  const engine::Command command{{}, engine::SetClockLag{{6, 7}}};
  const std::string entry(as_text(codec().encode_entry({}, {&command, 1}).bytes()));
  const std::size_t kind_at = entry.size() - 32;
  const std::size_t length_at = kind_at + 12;
  CHECK(entry.substr(kind_at, 2) == "\1\0"sv);
  CHECK(entry.ends_with("\6\0\0\0\0\0\0\0\7\0\0\0\0\0\0\0"sv));

  const auto error_with = [&entry](std::size_t at, char byte) {
    std::string changed = entry;
    changed[at] = byte;
    return codec().make_decoder()->decode(SharedBytes::copy(as_bytes(changed))).error().text();
  };
  CHECK(error_with(kind_at, 0) == "corrupt: malformed log entry: an unknown kind of command");
  CHECK(error_with(kind_at + 1, 100) == "corrupt: malformed log entry: an unknown kind of command");
  CHECK(error_with(length_at, 15 << 3 | 2) == "corrupt: malformed log entry: invalid fields of a command");
}

}  // namespace
}  // namespace peerq::test
