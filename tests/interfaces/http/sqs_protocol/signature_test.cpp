// Signature Version 4. The valid signatures were computed by botocore 1.29.27.

#include "http/sqs/protocol/signature.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>

#include "fixture.hpp"
#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"

namespace peerq::test::sqs_protocol {
namespace {

using namespace http;
using namespace http::sqs;

http::Request signed_post() {
  return {.method = "POST",
          .path = "/",
          .headers = {{"authorization",
                       "AWS4-HMAC-SHA256 Credential=TESTKEY/20150830/eu-west-1/sqs/aws4_request, "
                       "SignedHeaders=host;x-amz-date;x-amz-target, "
                       "Signature=27a30e7afb268afbe2f49c9c0cfe0f197c1e6039ce7f84ed2fdd2a5ab01ba44a"},
                      {"host", "localhost:9324"},
                      {"x-amz-date", "20150830T123600Z"},
                      {"x-amz-target", "AmazonSQS.ListQueues"}},
          .body = R"({"QueueNamePrefix":"a"})"};
}

http::Request presigned_get() {
  return {.method = "GET",
          .path = "/",
          .query =
              "Action=ListQueues&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date=20150830T123600Z"
              "&X-Amz-Credential=TESTKEY%2F20150830%2Feu-west-1%2Fsqs%2Faws4_request&X-Amz-Expires=3600"
              "&X-Amz-SignedHeaders=host"
              "&X-Amz-Signature=52a7bd7037e406559a2c57fcb41f7e35ab683810fa70047e331a18672ff17a4a",
          .headers = {{"host", "localhost:9324"}}};
}

/// Replaces the first occurrence of `from` in the query, the body and each header's value.
http::Request altered(http::Request request, std::string_view from, std::string_view to) {
  const auto replace_in = [&](std::string& text) {
    if (const std::size_t at = text.find(from); at != std::string::npos) text.replace(at, from.size(), to);
  };
  replace_in(request.query);
  replace_in(request.body);
  for (auto& header : request.headers) replace_in(header.second);
  return request;
}

}  // namespace

TEST_CASE("a request signed by botocore acts as the key's user", "[sqs]") {
  const http::Request unusual{
      .method = "GET",
      .path = "/0/./a%20b",
      .query = "MessageBody=a+b%2b%C3%A9%7E&Action=SendMessage",
      .headers = {{"authorization",
                   "AWS4-HMAC-SHA256 Credential=TESTKEY/20150830/eu-west-1/sqs/aws4_request,"
                   "SignedHeaders=host;x-amz-date;x-note,Signature="
                   "eda392c334226635c5b9fa8d1bd319ed62150058532642a5fdfc5796e5278eb4"},
                  {"x-note", "  a   b "},
                  {"host", "localhost:9324"},
                  {"x-amz-date", "20150830T123600Z"},
                  {"x-note", "c"}}};
  Fixture fixture(false);
  for (const http::Request& request : {signed_post(), presigned_get(), unusual}) {
    REQUIRE(fixture.handle(request) == "ok");
    CHECK(fixture.call->user.id == 7);
    CHECK(fixture.call->region == "eu-west-1");
  }
}

TEST_CASE("a tampered or malformed signature is refused", "[sqs]") {
  Fixture fixture(false);
  const auto code_after = [&](std::string_view from, std::string_view to) {
    return fixture.handle(altered(signed_post(), from, to));
  };
  for (const auto& [from, to] : http::Headers{{"\"a\"", "\"b\""},
                                              {"{", "not JSON"},
                                              {"ListQueues", "PurgeQueue"},
                                              {"9324", "9325"},
                                              {"123600Z", "123601Z"},
                                              {"eu-west-1", "eu-west-2"},
                                              {"/sqs/", "/sns/"},
                                              {"/20150830/", "/20150829/"},
                                              {"Signature=", "Signature=0"}}) {
    INFO(from);
    CHECK(code_after(from, to) == "SignatureDoesNotMatch");
    CHECK(fixture.response.status == 403);
  }
  for (const auto& [from, to] : http::Headers{{"host;", ""},
                                              {";x-amz-target", ""},
                                              {"host;", "host;host;"},
                                              {"SHA256", "SHA1"},
                                              {"Signature=", "S="},
                                              {"/aws4_request", ""},
                                              {"0830T", "0231T"},
                                              {"eu-west-1", "eu:1"}}) {
    INFO(from);
    CHECK(code_after(from, to) == "IncompleteSignature");
  }
  CHECK(code_after("TESTKEY", "OTHER") == "InvalidClientTokenId");
  CHECK(fixture.query("Action=ListQueues") == "MissingAuthenticationToken");
  CHECK(fixture.response.body.contains("peerq user access-key add"));
  CHECK(fixture.handle(altered(presigned_get(), "=3600", "=3601")) == "SignatureDoesNotMatch");
  for (const auto part : {&http::Request::body, &http::Request::path, &http::Request::query}) {
    http::Request request = presigned_get();
    request.*part += "&MaxResults=1";
    CHECK(fixture.handle(request) == "SignatureDoesNotMatch");
  }
}

TEST_CASE("the limits of a signature hold at the bound and one past it", "[sqs]") {
  Fixture fixture(false);
  const auto signed_at = fixture.now;
  for (const unsigned excess : {0U, 1U}) {
    const auto code_at = [&](const http::Request& request, int seconds) {
      const auto step = static_cast<int>(excess);
      fixture.now = signed_at + std::chrono::seconds(seconds < 0 ? seconds - step : seconds + step);
      return fixture.handle(request);
    };
    const std::string in_time = excess == 0 ? "ok" : "SignatureDoesNotMatch";
    CHECK(code_at(signed_post(), 900) == in_time);
    CHECK(code_at(signed_post(), -900) == in_time);
    CHECK(code_at(presigned_get(), 3'600) == in_time);
    CHECK(code_at(presigned_get(), -900) == in_time);
    CHECK(fixture.response.body.contains("Signature not yet current") == (excess == 1));
    // Within the limit, these changes get as far as the comparison of signatures.
    const std::string code = excess == 0 ? "SignatureDoesNotMatch" : "IncompleteSignature";
    CHECK(code_at(altered(presigned_get(), "=3600", "=" + std::to_string(604'800 + excess)), 0) == code);
    const std::string region(protocol::max_region_length + excess, 'r');
    CHECK(code_at(altered(signed_post(), "eu-west-1", region), 0) == code);
    std::string names = "=host";
    for (std::size_t i = 1; i < protocol::max_signed_headers + excess; ++i)
      names += ";x" + std::to_string(100 + i);
    CHECK(code_at(altered(presigned_get(), "=host", names), 0) == code);
  }
}

TEST_CASE("a cached signing key does not outlive its access key", "[sqs]") {
  Fixture fixture(false);
  REQUIRE(fixture.handle(signed_post()) == "ok");
  fixture.secret = std::string("replaced");
  CHECK(fixture.handle(signed_post()) == "SignatureDoesNotMatch");
  fixture.secret = errc::auth_failed;
  CHECK(fixture.handle(signed_post()) == "InvalidClientTokenId");
  fixture.secret = errc::no_quorum;
  CHECK(fixture.handle(signed_post()) == "ServiceUnavailable");
}

TEST_CASE("the cache of signing keys is bounded and holds only verified keys", "[sqs]") {
  protocol::SignatureVerifier verifier;
  const http::Request request{.method = "GET", .path = "/"};
  CHECK_FALSE(verifier.verify(request, {}, {.scope = "s", .value = "0"}, "wrong"));
  CHECK(verifier.cached_keys() == 0);
  const std::string to_sign = "AWS4-HMAC-SHA256\n\ns\n" + sha256_hex("GET\n/\n\n\n\n" + sha256_hex(""));
  for (std::size_t i = 0; i <= protocol::max_cached_signing_keys; ++i) {
    const std::string secret = std::to_string(i);
    const std::string value = to_hex(hmac_sha256(hmac_sha256("AWS4" + secret, "s"), to_sign));
    REQUIRE(verifier.verify(request, {}, {.scope = "s", .value = value}, secret));
    REQUIRE(verifier.cached_keys() == i % protocol::max_cached_signing_keys + 1);
  }
}

TEST_CASE("insecure mode accepts any credentials, except from a web page", "[sqs]") {
  Fixture fixture(true);
  const http::Request wrong = altered(signed_post(), "TESTKEY", "OTHER");
  REQUIRE(fixture.handle(wrong) == "ok");
  CHECK(fixture.call->user.id == 0);
  CHECK(fixture.call->region == "eu-west-1");
  REQUIRE(fixture.query("Action=ListQueues") == "ok");
  CHECK(fixture.call->region == "us-east-1");
  for (const auto& header : http::Headers{{"origin", "null"},
                                          {"sec-fetch-site", "cross-site"},
                                          {"sec-fetch-site", "none"},
                                          {"sec-fetch-mode", "navigate"},
                                          {"user-agent", "Mozilla/5.0"}}) {
    http::Request request = wrong;
    request.headers.push_back(header);
    // Celery claims to be Mozilla, but no page can send a POST without `Origin`.
    const bool may_be_celery = header.first == "user-agent";
    CHECK(fixture.handle(request) == (may_be_celery ? "ok" : "AccessDenied"));
    request.headers.front().second = "Basic YTpi";
    CHECK(fixture.handle(request) == "AccessDenied");
    request.headers.erase(request.headers.begin());
    CHECK(fixture.handle(request) == "AccessDenied");
    request = signed_post();
    request.headers.push_back(header);
    REQUIRE(fixture.handle(request) == "ok");
    CHECK(fixture.call->user.id == (may_be_celery ? 0 : 7));
  }
}

TEST_CASE("insecure mode checks the signature of a browser's GET, which has no Origin", "[sqs]") {
  Fixture fixture(true);
  http::Request request = altered(signed_post(), "TESTKEY", "OTHER");
  request.method = "GET";
  CHECK(fixture.handle(request) == "ok");
  request.headers.emplace_back("user-agent", "Mozilla/5.0");
  CHECK(fixture.handle(request) == "AccessDenied");
  request = presigned_get();
  request.headers.emplace_back("user-agent", "Mozilla/5.0");
  REQUIRE(fixture.handle(request) == "ok");
  CHECK(fixture.call->user.id == 7);
}

}  // namespace peerq::test::sqs_protocol
