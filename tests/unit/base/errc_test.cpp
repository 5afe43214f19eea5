// Every error says whether the operation happened (S57).
#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <set>
#include <string>
#include <vector>

#include "peerq/base/errc.hpp"

namespace peerq::test {
namespace {

std::vector<errc> all_errors() {
  return {
#define PEERQ_X(name, happened, text) errc::name,
      PEERQ_ERRORS(PEERQ_X)
#undef PEERQ_X
  };
}

TEST_CASE("S57 every error says whether the operation happened, by name and in words") {
  const std::set<errc> unknown{errc::outcome_unknown, errc::node_failed, errc::slow_consumer,
                               errc::shm_corrupt};
  CHECK(all_errors().size() == static_cast<std::size_t>(errc::user_not_found));
  for (const errc code : all_errors()) {
    INFO(name_of(code));
    const Error error(code, "detail");
    CHECK(error.happened() == (unknown.contains(code) ? Happened::unknown : Happened::no));
    CHECK(error.text() == std::string(name_of(code)) + ": detail");
    CHECK(Error(code).text() == std::string(name_of(code)) + ": " + std::string(text_of(code)));
    CHECK(text_of(code).size() > 10);
    CHECK(error.error_code().category() == category());
  }
  CHECK(happened(errc::ok) == Happened::yes);
  CHECK(happened(static_cast<errc>(255)) == Happened::unknown);
}

TEST_CASE("an error is retryable if it reports an outage, an overload or a lack of space") {
  const std::set<errc> retryable{errc::queue_full,      errc::storage_full, errc::limit_exceeded,
                                 errc::outcome_unknown, errc::timeout,      errc::no_quorum,
                                 errc::unreachable,     errc::auth_busy,    errc::slow_consumer};
  for (const errc code : all_errors()) {
    INFO(name_of(code));
    CHECK(Error(code, "detail").is_retryable() == retryable.contains(code));
    CHECK(is_retryable(code) == retryable.contains(code));
  }
  CHECK_FALSE(is_retryable(Error()));
}

}  // namespace
}  // namespace peerq::test
