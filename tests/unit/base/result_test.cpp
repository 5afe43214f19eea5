#include "peerq/base/result.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::test {
namespace {

TEST_CASE("the error of a successful result is errc::ok and equals no other code") {
  const Result<int> number = 7;
  CHECK(number.error() == errc::ok);
  CHECK_FALSE(number.error() == errc::queue_full);
  CHECK(Result<int>(7).error() == errc::ok);
  CHECK(Result<int>(7).error().detail.empty());

  const Result<void> done;
  CHECK(done.error() == errc::ok);
  CHECK_FALSE(done.error() == errc::queue_full);
  CHECK(Result<void>().error() == errc::ok);

  CHECK(Result<int>(errc::queue_full).error() == errc::queue_full);
  CHECK(Result<void>(errc::queue_full).error() == errc::queue_full);
}

}  // namespace
}  // namespace peerq::test
