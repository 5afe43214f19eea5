#pragma once
// An SQS endpoint whose actions record their calls, with one access key and a clock that the test sets.

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "http/sqs/protocol/endpoint.hpp"

namespace peerq::test::sqs_protocol {

class Fixture {
 public:
  explicit Fixture(bool insecure = true, std::string public_url = {}) {
    const auto find_key = [this](std::string_view id) -> Result<AccessKeyOwner> {
      if (!secret) return secret.error();
      if (id != "TESTKEY") return errc::auth_failed;
      return AccessKeyOwner{{.id = 7, .name = "ada"}, *secret};
    };
    handler_ = http::sqs::protocol::make_endpoint(
        {insecure, std::move(public_url), find_key, [this] { return now; }},
        std::make_unique<Recorder>(*this));
  }

  /// Returns the Query code of the error, or "ok".
  std::string handle(http::Request request) {
    call.reset();
    handler_->handle(std::move(request), [this](http::Response sent) { response = std::move(sent); });
    if (response.status == 200) return "ok";
    const std::string code = header("x-amzn-query-error");
    if (!code.empty()) return code.substr(0, code.find(';'));
    const std::size_t start = response.body.find("<Code>") + 6;
    return response.body.substr(start, response.body.find("</Code>") - start);
  }

  std::string query(std::string form, std::string path = "/") {
    return handle({.method = "POST",
                   .path = std::move(path),
                   .headers = {{"host", "localhost:9324"}},
                   .body = std::move(form)});
  }

  std::string json(const std::string& action, std::string body) {
    return handle({.method = "POST",
                   .path = "/",
                   .headers = {{"host", "localhost:9324"}, {"x-amz-target", "AmazonSQS." + action}},
                   .body = std::move(body)});
  }

  std::string header(std::string_view name) const {
    for (const auto& [key, value] : response.headers) {
      if (key == name) return value;
    }
    return {};
  }

  /// The secret of the key `TESTKEY`, or the error of every lookup.
  Result<std::string> secret = std::string("test-secret");
  /// 20150830T123600Z
  std::chrono::system_clock::time_point now{std::chrono::seconds(1'440'938'160)};
  /// The outcome of the next action.
  http::sqs::Outcome outcome;
  /// Of the last request. There is no call if it was refused.
  std::optional<http::sqs::Call> call;
  http::Response response;

 private:
  class Recorder final : public http::sqs::Actions {
   public:
    explicit Recorder(Fixture& fixture) : fixture_(fixture) {}
    void run(http::sqs::Call received, http::sqs::Finish finish) override {
      fixture_.call = std::move(received);
      finish(std::exchange(fixture_.outcome, {}));
    }

   private:
    Fixture& fixture_;
  };

  std::unique_ptr<http::Handler> handler_;
};

}  // namespace peerq::test::sqs_protocol
