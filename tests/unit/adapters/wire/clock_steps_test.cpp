// The commands and the row that record steps of the clock.

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "peerq/engine/rows/queue_rows.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {

TEST_CASE("the commands for a step of the clock are decoded as they were encoded") {
  const std::vector<std::int64_t> runs{5, 6};
  const std::vector<engine::Command> commands{
      {{}, engine::AwaitGroups{}},
      {{}, engine::ExtendSchedule{QueueId(3), "nightly", 4, runs, 0, 0, true}},
      {{}, engine::SetClockLag{{9, 7}}}};
  const auto decoder = codec().make_decoder();
  const auto entry = decoder->decode(codec().encode_entry({}, commands)).value();
  const auto& replan = std::get<engine::ExtendSchedule>(entry.commands[1].body);
  CHECK((replan.replaces && replan.name == "nightly" && replan.runs_ms.size() == 2));
  CHECK(std::get<engine::SetClockLag>(entry.commands[2].body).lag == engine::ClockLag{9, 7});
}

TEST_CASE("the epoch row grows only when it has a step of the clock") {
  engine::EpochRow row{2, 3};
  std::string plain;
  engine::encode_row(row, plain);
  CHECK(plain.size() == 12);
  row.clock = {{9, 7}, {{WallTime{1}, 2}}, 7, {{WallTime{3}, 4}}, QueueId(5), Sequence{6}};
  std::string stepped;
  engine::encode_row(row, stepped);
  CHECK(stepped.size() == 86);
  engine::EpochRow decoded;
  REQUIRE(engine::decode_row(as_bytes(stepped), decoded));
  CHECK(decoded == row);
}

}  // namespace peerq::test
