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

TEST_CASE("encoding: the check of a long text agrees with that of each character") {
  std::size_t valid = 0;
  std::size_t differences = 0;
  std::size_t offset = 0;
  for (unsigned pair = 0x8000; pair <= 0xffff; ++pair) {
    for (const char* rest : {"", "\x80", "\xbf", "\xc0", "\x80\x80", "\x80\x80\x80"}) {
      const std::string text = "\xc3\xa9" + std::string(offset++ % 19, 'a') + static_cast<char>(pair >> 8U) +
                               static_cast<char>(pair) + rest + std::string(20, 'b');
      std::string_view unread = text;
      while (const std::size_t length = detail::first_character(unread).length) unread.remove_prefix(length);
      if (detail::utf8_prefix_length(text) != text.size() - unread.size()) ++differences;
      if (unread.empty()) ++valid;
    }
  }
  CHECK(differences == 0);
  CHECK(valid == 30 * 64 + 2 * 15 * 64 + 4 * 64);  // characters of two, three and four bytes
}

TEST_CASE("encoding: the error about a text file names the line and the cause") {
  using detail::text_file_problem;
  CHECK(text_file_problem("\xef\xbb\xbf caf\xc3\xa9\r\n\nend").empty());
  CHECK(text_file_problem("a\ncaf\xe9\n").starts_with("line 2 is not UTF-8; save"));
  CHECK(text_file_problem("a\r\nb\rc", 7).starts_with("line 8 has a carriage return without a line feed"));
  CHECK(text_file_problem({"\xff\xfez\0", 4}).starts_with("line 1 has a NUL byte, as UTF-16 does"));
}

}  // namespace peerq::test
