#include "os/escapes.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::test {

TEST_CASE("escapes: a percent sign needs two digits, and a plus sign is a space only in a form") {
  CHECK(os::percent_decode("a+%2b%fF", os::PlusSign::literal) == "a++\xff");
  CHECK(os::percent_decode("a+%2b%fF", os::PlusSign::space) == "a +\xff");
  for (const char* text : {"%", "%4", "%4g", "%-1", "%%41"})
    CHECK_FALSE(os::percent_decode(text, os::PlusSign::literal));
}

TEST_CASE("escapes: text for a log is printable ASCII of bounded length") {
  CHECK(os::escape_bytes(" ~\n\x7f\xff\"\\") == " ~\\x0a\\x7f\\xff\"\\");
  CHECK(os::escape_excerpt("\"\\z", 3) == "\\x22\\x5cz");
  CHECK(os::escape_excerpt("\"\\z", 2) == "\\x22\\x5c...");
}

}  // namespace peerq::test
