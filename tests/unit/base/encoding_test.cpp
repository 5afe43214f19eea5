// Hexadecimal digits, UTF-8, and the rule for text files.
#include "peerq/base/encoding.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::test {

TEST_CASE("encoding: a byte has two hexadecimal digits") {
  CHECK(detail::to_hex({}).empty());
  CHECK(detail::to_hex({"\0\x0a\xff", 3}) == "000aff");
}

TEST_CASE("encoding: UTF-8 is checked at every offset") {
  for (std::size_t offset = 0; offset < 20; ++offset) {
    const std::string start = "\xc3\xa9" + std::string(offset, 'a');
    CHECK(detail::is_utf8(start + "\xf4\x8f\xbf\xbf" + start));
    for (const char* bad : {"\x80", "\xc0\xaf", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe2\x82", "\xff"}) {
      CHECK(detail::utf8_prefix_length(start + bad) == start.size());
      CHECK(detail::utf8_prefix_length(start + bad + "more than a word") == start.size());
      CHECK(detail::first_character(bad).length == 0);
    }
  }
  CHECK(detail::first_character({}).length == 0);
  CHECK(detail::first_character("\xe2\x82\xac\xff").code == 0x20ac);
  CHECK(detail::first_character("\xe2\x82\xac\xff").length == 3);
}

TEST_CASE("encoding: the error about a text file names the line and the cause") {
  using detail::text_file_problem;
  CHECK(text_file_problem("\xef\xbb\xbf caf\xc3\xa9\r\n\nend").empty());
  CHECK(text_file_problem("a\ncaf\xe9\n").starts_with("line 2 is not UTF-8; save"));
  CHECK(text_file_problem("a\r\nb\rc", 7).starts_with("line 8 has a carriage return without a line feed"));
  CHECK(text_file_problem({"\xff\xfez\0", 4}).starts_with("line 1 has a NUL byte, as UTF-16 does"));
}

}  // namespace peerq::test
