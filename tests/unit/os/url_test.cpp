// The parser of tcp://, tls://, http:// and https:// addresses.

#include "os/url.hpp"

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <string_view>

namespace peerq::os {
namespace {

/// The parts, separated by `|`, and a final `+` if the URL has others.
std::string parts_of(std::string_view text) {
  const auto url = Url::parse(text);
  if (!url) return "invalid";
  return url->scheme + '|' + url->host + '|' + url->port + '|' + url->path +
         (url->has_user_query_or_fragment ? "+" : "");
}

TEST_CASE("a URL is split into its scheme, host, port and path") {
  CHECK(parts_of("tcp://my_host-1.example:7400") == "tcp|my_host-1.example|7400|");
  CHECK(parts_of("HTTPS://[::ffff:1.2.3.4]:1/a%20b/c") == "HTTPS|::ffff:1.2.3.4|1|/a%20b/c");
  CHECK(parts_of("http://%61b") == "http|ab||");
  CHECK(parts_of("tcp://[fe80::1%25eth0]:1") == "tcp|fe80::1%eth0|1|");
  CHECK(parts_of("tcp://:") == "tcp|||");
  CHECK(parts_of("localhost:7400") == "localhost|||7400");
  CHECK(parts_of("http://a/b@c") == "http|a||/b@c");
  for (const char* text : {"tcp://u:p@a:1", "tcp://@a:1", "tcp://a:1?", "tcp://a:1#/b"})
    CHECK(parts_of(text) == "tcp|a|1|+");
}

TEST_CASE("text that is not a URL is refused") {
  for (const char* text : {"",
                           "tcp",
                           "://a:1",
                           "127.0.0.1:1",
                           " tcp://a:1",
                           "tcp://a b:1",
                           "tcp://a:1 ",
                           "tcp://a:-1",
                           "tcp://a:1:2",
                           "tcp://::1:1",
                           "tcp://[::1",
                           "tcp://[::1]1",
                           "tcp://[]:1",
                           "tcp://[1.2.3.4]:1",
                           "tcp://[fe80::1%eth0]:1",
                           "tcp://[fe80::1%25]:1",
                           "tcp://a%6:1",
                           "tcp://a%zz:1",
                           "tcp://a@b@c:1",
                           "http://a/\"",
                           "http://a/<b>",
                           "http://\xc3\xa9"}) {
    INFO(text);
    CHECK(parts_of(text) == "invalid");
  }
  CHECK(parts_of(std::string("tcp://[::1") + '\0' + "]:1") == "invalid");
}

TEST_CASE("a URL's port is between 0 and 65535") {
  const auto port_of = [](const char* digits) { return Url{.port = digits}.port_number(); };
  CHECK(port_of("0") == 0);
  CHECK(port_of("0065535") == 65'535);
  for (const char* digits : {"", "65536", "18446744073709551617"}) CHECK(!port_of(digits));
}

}  // namespace
}  // namespace peerq::os
