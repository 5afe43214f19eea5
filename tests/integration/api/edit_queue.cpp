// Concurrent partial updates of a queue's options.

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <future>
#include <string>
#include <vector>

#include "integration/support/clustered.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

constexpr std::size_t editor_count = 8;

/// Each editor adds a tag of its own and raises a shared counter.
void edit_concurrently(const std::function<QueueService&(std::size_t)>& service_of) {
  const Queue queue = service_of(0).create_queue("orders", {.max_in_flight = 3}).value();
  std::vector<std::future<std::string>> editors;
  editors.reserve(editor_count);
  for (std::size_t i = 0; i < editor_count; ++i) {
    editors.push_back(std::async(std::launch::async, [&service = service_of(i), i] {
      const auto edit = [i](QueueOptions& options) {
        if (options.tags.emplace("editor " + std::to_string(i), "x").second) ++options.max_receives;
      };
      auto edited = service.edit_queue("orders", edit);
      // A loaded machine may cause an election.
      while (!edited && edited.error() == errc::outcome_unknown) edited = service.edit_queue("orders", edit);
      return edited ? std::string("ok") : edited.error().text();
    }));
  }
  for (auto& editor : editors) CHECK(editor.get() == "ok");
  const QueueOptions options = queue.options().value();
  CHECK(options.tags.size() == editor_count);
  CHECK(options.max_receives == editor_count);
  CHECK(options.max_in_flight == 3);
}

TEST_CASE("update_queue changes only the options that it names (S9)", "[api][ways][not_spread]") {
  Opened opened;
  QueueOptions expected{.max_receives = 3, .dead_letter_queue = "dead", .tags = {{"team", "billing"}}};
  const Queue queue = opened.node.create_queue("orders", expected).value();
  REQUIRE(opened.node.update_queue("orders", {.max_in_flight = 2}));
  REQUIRE(opened.node.update_queue("orders", {}));
  expected.max_in_flight = 2;
  CHECK(queue.options().value() == expected);
  CHECK(opened.node.update_queue("orders", {.type = QueueType::fifo}).error() == errc::invalid_argument);
  CHECK(opened.node.update_queue("missing", {.max_in_flight = 2}).error() == errc::queue_not_found);
  REQUIRE(opened.node.update_queue("orders", QueueOptions()));
  CHECK(queue.options().value() == QueueOptions());
}

TEST_CASE("concurrent edits of a queue all survive (S9)", "[api][ways]") {
  Opened opened;
  edit_concurrently([&](std::size_t) -> QueueService& { return opened.node; });
}

TEST_CASE("concurrent edits of a queue at different peers all survive (S9)", "[cluster]") {
  OpenedCluster cluster;
  edit_concurrently([&](std::size_t i) -> QueueService& { return cluster.node(i % 3); });
}

TEST_CASE("edit_queue refuses what update_queue refuses, and changes nothing then (S9)",
          "[api][ways][not_spread]") {
  Opened opened;
  const Queue queue = opened.node.create_queue("orders").value();
  const auto code_of = [&](std::string_view name, UniqueFunction<void(QueueOptions&)> edit) {
    const auto edited = opened.node.edit_queue(name, std::move(edit));
    return edited ? errc::ok : edited.error().code;
  };
  CHECK(code_of("missing", [](QueueOptions&) {}) == errc::queue_not_found);
  CHECK(code_of("bad name", [](QueueOptions&) {}) == errc::invalid_name);
  CHECK(code_of("orders", {}) == errc::invalid_argument);
  CHECK(code_of("orders", [](QueueOptions& to) { to.type = QueueType::fifo; }) == errc::invalid_argument);
  CHECK(code_of("orders", [](QueueOptions& to) { to.max_message_size = 0; }) == errc::invalid_argument);
  CHECK(code_of("orders", [](QueueOptions&) {}) == errc::ok);
  CHECK(queue.options().value() == QueueOptions());
}

}  // namespace
}  // namespace peerq::test
