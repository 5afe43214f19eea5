#pragma once
// Fuzz targets for the SQS parsers. They are not in `fuzz_targets`, because only some programs link
// `peerq::http`.

#include <array>
#include <string>
#include <string_view>

#include "fixture.hpp"
#include "harness/fuzz/fuzz.hpp"
#include "http/encoding.hpp"
#include "http/sqs/protocol/text.hpp"

namespace peerq::test::sqs_protocol {

inline std::string_view fuzzed_text(Bytes input) {
  return {reinterpret_cast<const char*>(input.data()), input.size()};
}

inline void check_fuzzed_response(const Fixture& fixture) {
  const http::Response& response = fixture.response;
  PEERQ_ASSERT(response.status < 500 && (response.status == 200) == fixture.call.has_value());
  PEERQ_ASSERT(response.content_type == "text/xml" ? http::is_xml_text(response.body)
                                                   : nlohmann::json::accept(response.body));
}

/// An action's name, a line feed and a JSON body.
inline void fuzz_sqs_json(Bytes input) {
  std::string_view text = fuzzed_text(input);
  const std::string action(http::sqs::protocol::take_until(text, '\n'));
  Fixture fixture;
  (void)fixture.json(action, std::string(text));
  check_fuzzed_response(fixture);
}

/// A form. The JSON protocol must accept the document that it is read into, and leave it unchanged.
inline void fuzz_sqs_query(Bytes input) {
  Fixture fixture;
  (void)fixture.query(std::string(fuzzed_text(input)), "/000000000000/q");
  check_fuzzed_response(fixture);
  if (!fixture.call) return;
  const http::sqs::Call first = *fixture.call;
  const std::string code = fixture.json(first.action, first.input.dump());
  // The protocols count parameters differently, but no input of this size reaches the limit in either.
  PEERQ_ASSERT(code == "ok" ? fixture.call->input == first.input : input.size() > 4'096);
}

/// `PATH?QUERY`, and then one `name:value` header on each line. The seeds were not signed with this secret,
/// so no input may be accepted.
inline void fuzz_sqs_signature(Bytes input) {
  using http::sqs::protocol::take_until;
  std::string_view text = fuzzed_text(input);
  std::string_view target = take_until(text, '\n');
  http::Request request{.method = "POST", .path = std::string(take_until(target, '?'))};
  request.query = target;
  while (!text.empty()) {
    std::string_view line = take_until(text, '\n');
    const std::string_view name = take_until(line, ':');
    request.headers.emplace_back(name, line);
  }
  Fixture fixture(false);
  fixture.secret = std::string("another-secret");
  (void)fixture.handle(std::move(request));
  check_fuzzed_response(fixture);
  PEERQ_ASSERT(!fixture.call);
}

inline constexpr std::array<FuzzTarget, 3> sqs_fuzz_targets = {
    {{"sqs_json", fuzz_sqs_json}, {"sqs_query", fuzz_sqs_query}, {"sqs_signature", fuzz_sqs_signature}}};

}  // namespace peerq::test::sqs_protocol
