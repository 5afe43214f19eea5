// The commands and answers about access keys are decoded as they were encoded.

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <variant>
#include <vector>

#include "support/joined.hpp"
#include "unit/adapters/wire/protocol_samples.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {

TEST_CASE("commands about access keys are decoded as they were encoded") {
  const engine::AddAccessKey add{"ann", "shop-1", "a/long+secret"};
  const engine::RemoveAccessKey remove{"bob", "12345678"};
  const std::vector<engine::Command> commands{
      {{}, engine::ChangeShards{}}, {{}, add}, {{}, remove}, {{}, engine::AddAccessKey{}}};
  const auto decoder = codec().make_decoder();
  const auto entry = decoder->decode(codec().encode_entry({}, commands)).value();
  CHECK(std::get<engine::AddAccessKey>(entry.commands[1].body) == add);
  CHECK(std::get<engine::RemoveAccessKey>(entry.commands[2].body) == remove);
  CHECK(std::get<engine::AddAccessKey>(entry.commands[3].body) == engine::AddAccessKey{});
}

TEST_CASE("a list of users is decoded with the ids of their access keys") {
  port::Answer answer;
  answer.users.resize(2);
  answer.users[0].name = "ann";
  answer.users[1].name = "bob";
  answer.users[1].rights = {{"orders", Right::send}};
  answer.users[1].access_keys = {"one", "two"};
  const port::ProtocolMessage message = answer;
  const auto decoder = protocol_codec().make_decoder();
  const auto decoded = decoder->decode(joined(protocol_codec().encode(message)));
  REQUIRE(decoded);
  CHECK(same(*decoded->message, message));
}

}  // namespace peerq::test
