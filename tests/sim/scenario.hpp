#pragma once
// What a scenario on a simulated cluster is written with: Catch2, the rig, and steps that send, receive and
// check what a call returns.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "harness/sim/rig.hpp"
#include "integration/spread/spread.hpp"

namespace peerq::test {

using Bodies = std::vector<std::string>;

/// "0" to `count - 1`, each after `prefix`.
inline Bodies numbered(std::size_t count, const std::string& prefix = "") {
  Bodies bodies;
  for (std::size_t i = 0; i < count; ++i) bodies.push_back(prefix + std::to_string(i));
  return bodies;
}

/// Makes one blocking call for each body.
inline void send_bodies(const Queue& queue, const Bodies& bodies) {
  for (const std::string& body : bodies) REQUIRE(queue.send(body));
}

/// Makes one receive, and leaves its messages leased.
inline Bodies receive_bodies(const Queue& queue) {
  return bodies_among(queue.receive({.max_messages = 1'000}).value());
}

/// Repeats `call` while it fails with `no_quorum`, and returns its last result.
template <class Call>
auto repeat_until_quorum(SimRig& rig, Milliseconds pause, Call call) {
  auto result = call();
  for (auto paused = 0ms; result.error() == errc::no_quorum && paused < SimRig::patience; paused += pause) {
    rig.run_for(pause);
    result = call();
  }
  return result;
}

inline void check_error(const Error& error, errc code, std::string_view part_of_detail) {
  CAPTURE(error.text(), part_of_detail);
  CHECK(error == code);
  CHECK(error.detail.contains(part_of_detail));
}

/// A callback that keeps the codes of asynchronous calls, in the order in which they end. Copies share the
/// list, so a call may outlive the test's variable.
class Outcomes {
 public:
  template <class T>
  void operator()(const Result<T>& result) const {
    codes_->push_back(result.error().code);
  }
  const std::vector<errc>& codes() const { return *codes_; }

 private:
  std::shared_ptr<std::vector<errc>> codes_ = std::make_shared<std::vector<errc>>();
};

/// The first body, "empty", or the name of the error.
inline std::string summary_of(const Result<std::vector<Delivery>>& received) {
  if (!received) return std::string(name_of(received.error().code));
  return std::string(received->empty() ? "empty" : received->front().body());
}

/// Makes long polls, and keeps the summary of each one that has ended, after its label.
class LongPolls {
 public:
  void begin(const Queue& queue, const std::string& label = "", ReceiveOptions options = {}) const {
    options.wait = 1h;
    queue.receive_async(options, [all = ended_, label](const Result<std::vector<Delivery>>& received) {
      all->push_back(label + summary_of(received));
    });
  }
  const Bodies& ended() const { return *ended_; }

 private:
  std::shared_ptr<Bodies> ended_ = std::make_shared<Bodies>();
};

}  // namespace peerq::test
