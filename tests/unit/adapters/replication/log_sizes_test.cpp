// How many bytes a peer lacks, counted beside the log.
#include "adapters/replication/log_sizes.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace peerq;
using replication::LogSizes;

TEST_CASE("the bytes behind an entry are those of the records after it that the log still has") {
  LogSizes sizes(LogIndex(10));
  CHECK(sizes.behind(LogIndex(10)) == 0);
  for (const std::size_t bytes : {100U, 0U, 20U, 3U}) sizes.append(bytes);  // 11 to 14
  CHECK(sizes.behind(LogIndex(0)) == 123);
  CHECK(sizes.behind(LogIndex(10)) == 123);
  CHECK(sizes.behind(LogIndex(11)) == 23);
  CHECK(sizes.behind(LogIndex(13)) == 3);
  CHECK(sizes.behind(LogIndex(14)) == 0);
  CHECK(sizes.behind(LogIndex(99)) == 0);

  sizes.trim(LogIndex(11));
  CHECK(sizes.behind(LogIndex(10)) == 23);
  CHECK(sizes.behind(LogIndex(12)) == 23);
  sizes.cut(LogIndex(14));
  CHECK(sizes.behind(LogIndex(12)) == 20);
  sizes.append(7);
  CHECK(sizes.behind(LogIndex(12)) == 27);

  sizes.cut(LogIndex(5));
  CHECK(sizes.behind(LogIndex(0)) == 0);
  sizes.append(1);
  CHECK(sizes.behind(LogIndex(11)) == 1);
  CHECK(sizes.behind(LogIndex(12)) == 0);
}
