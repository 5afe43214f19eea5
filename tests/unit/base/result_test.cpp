#include "peerq/base/result.hpp"

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <stdexcept>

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

static_assert(std::is_copy_constructible_v<Result<int>> && std::is_copy_assignable_v<Result<int>>);
static_assert(!std::is_copy_constructible_v<Result<std::unique_ptr<int>>>);
static_assert(!std::is_copy_assignable_v<Result<std::unique_ptr<int>>>);
static_assert(std::is_nothrow_move_constructible_v<Result<std::unique_ptr<int>>>);
static_assert(std::is_nothrow_move_assignable_v<Result<std::unique_ptr<int>>>);

TEST_CASE("a result owns exactly one value or error through copies and assignments") {
  const auto owned = std::make_shared<int>(1);
  const Error error(errc::corrupt, std::string(100, 'x'));
  {
    const Result<std::shared_ptr<int>> value = owned;
    Result<std::shared_ptr<int>> result = value;
    CHECK(owned.use_count() == 3);
    result = value;
    CHECK(owned.use_count() == 3);
    result = error;
    CHECK(owned.use_count() == 2);
    CHECK(result.error().detail == error.detail);
    result = errc::timeout;
    CHECK(result.error() == errc::timeout);
    result = value;
    CHECK(*result == owned);
    const auto moved = std::move(result);
    CHECK(*moved == owned);
    CHECK(owned.use_count() == 3);
  }
  CHECK(owned.use_count() == 1);
}

TEST_CASE("a result keeps its error when assigning a value to it throws") {
  struct Fragile {
    const bool* throws;
    explicit Fragile(const bool* flag) : throws(flag) {}
    Fragile(const Fragile& other) : throws(other.throws) {
      if (*throws) throw std::runtime_error("copy");
    }
    Fragile& operator=(const Fragile&) = default;
  };
  bool throws = false;
  Result<Fragile> value = Fragile(&throws);
  Result<Fragile> result = Error(errc::corrupt, std::string(100, 'x'));
  throws = true;
  CHECK_THROWS_AS(result = std::move(value), std::runtime_error);
  CHECK(result.error().detail == std::string(100, 'x'));
}

}  // namespace
}  // namespace peerq::test
