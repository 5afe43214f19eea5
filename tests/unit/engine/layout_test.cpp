// How the partitions of a queue are divided when it gets more parts (S86).

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <set>

#include "peerq/engine/catalog/layout_changes.hpp"
#include "peerq/engine/queue/handovers.hpp"

namespace peerq::test {

TEST_CASE("every new part gets partitions, all from one parent, and no key leaves its parent's family") {
  for (std::uint32_t partitions = 1; partitions <= limits::partitions_max; partitions += 3) {
    for (std::size_t parts = 1; parts <= partitions; parts += 2) {
      engine::QueueConfig queue{.id = {}, .name = {}, .options = {.partitions = partitions}};
      queue.shards.resize(parts);
      const engine::PartLayout former = engine::layout_of(queue);
      const std::size_t finest = engine::finest_partitions(partitions);
      for (std::size_t added = 1; parts + added <= finest; added += 5) {
        CAPTURE(partitions, parts, added);
        const engine::Spreading spreading{.layouts = {former, engine::split_parts(former, added)}};
        REQUIRE(spreading.layouts[1].active() == engine::first_parts(parts + added));
        engine::PartSet seen = 0;
        for (std::size_t parent = 0; parent < parts; ++parent) {
          REQUIRE((seen & spreading.successors_of(parent, 1)) == 0);
          seen |= spreading.successors_of(parent, 1);
        }
        const std::uint64_t hash = engine::mix(added * 1'000 + partitions);
        const engine::PartSet family = spreading.successors_of(former.owner_of(hash), 1);
        REQUIRE((family & engine::part_bit(spreading.layouts[1].owner_of(hash))) != 0);
      }
    }
  }
}

TEST_CASE("twice the parts get even shares, and a replaced part keeps nothing") {
  const engine::PartLayout six = engine::replace_parts({.owners = {0}}, 6);
  CHECK(six.partitions_of(0) == 0);
  CHECK(six.active_count() == 6);
  const engine::PartLayout twelve = engine::split_parts(six, 6);
  std::set<std::size_t> shares;
  for (std::size_t part = 1; part <= 12; ++part) shares.insert(twelve.partitions_of(part));
  CHECK(shares == std::set<std::size_t>{5, 6});
  CHECK(twelve.partitions_of(0) == 0);
}

TEST_CASE("the search for a last key finds any number up to its limit") {
  constexpr std::uint64_t top = ~std::uint64_t{0};
  for (const std::uint64_t last :
       {std::uint64_t{5}, std::uint64_t{6}, std::uint64_t{1'029}, top / 2, top - 1, top}) {
    CHECK(engine::detail::greatest_where(5, top, [last](std::uint64_t number) { return number <= last; }) ==
          last);
  }
  CHECK(engine::detail::greatest_where(5, 9, [](std::uint64_t) { return true; }) == 9);
}

}  // namespace peerq::test
