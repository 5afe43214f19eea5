// Backing up a running node, and restoring the backups.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <future>
#include <map>
#include <mutex>
#include <set>
#include <thread>
#include <vector>

#include "harness/history/body.hpp"
#include "harness/storage/whole_file.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

using history::BodyTag;
using Tags = std::set<BodyTag>;

/// Threads that send to a queue, and one that takes out what comes, until the end.
class Load {
 public:
  Load(const Queue& queue, std::uint32_t first_producer) : queue_(queue) {
    for (std::uint32_t i = 0; i < 2; ++i)
      threads_.emplace_back([this, producer = first_producer + i] { send(producer); });
    threads_.emplace_back([this] { take(); });
  }
  ~Load() { stop(); }
  void stop() {
    stopped_ = true;
    for (auto& thread : threads_) thread.join();
    threads_.clear();
    INFO(failure_);
    CHECK(failure_.empty());
  }

  /// Acknowledged so far.
  Tags sent() const { return copy_of(sent_); }
  Tags erased() const { return copy_of(erased_); }
  /// Whose deletion was asked for, whether it was acknowledged or not.
  Tags touched() const { return copy_of(touched_); }

 private:
  Tags copy_of(const Tags& tags) const {
    const std::lock_guard lock(mutex_);
    return tags;
  }
  void add(Tags& to, const BodyTag& tag) {
    const std::lock_guard lock(mutex_);
    to.insert(tag);
  }

  void send(std::uint32_t producer) {
    for (std::uint64_t number = 1; !stopped_; ++number) {
      const BodyTag tag{producer, number};
      const auto sent = queue_.send(history::make_body(tag, number % 50 == 0 ? 20'000 : 300));
      if (!sent) return failed(sent.error());
      add(sent_, tag);
    }
  }

  /// Two of three: the queue grows.
  void take() {
    while (!stopped_) {
      auto received = queue_.receive({.max_messages = 20, .wait = 10ms});
      if (!received) return failed(received.error());
      for (const auto& delivery : *received) {
        const BodyTag tag = history::read_body(delivery.bytes()).value();
        if (tag.number % 3 == 0) continue;
        add(touched_, tag);
        if (const auto erased = delivery.erase(); !erased) return failed(erased.error());
        add(erased_, tag);
      }
    }
  }

  void failed(const Error& error) {
    const std::lock_guard lock(mutex_);
    failure_ = error.text();
  }

  Queue queue_;
  mutable std::mutex mutex_;
  Tags sent_;
  Tags touched_;
  Tags erased_;
  std::string failure_;
  std::atomic<bool> stopped_{false};
  std::vector<std::thread> threads_;
};

/// All messages of a queue, leased or not.
Tags listed(const Queue& queue) {
  Tags out;
  ListOptions options{.max_messages = 1'000};
  for (;;) {
    const auto page = queue.list(options).value();
    for (const auto& message : page.messages) {
      const auto tag = history::read_body(as_bytes(message.body));
      REQUIRE(tag);
      CHECK(out.insert(*tag).second);
    }
    if (!page.next) return out;
    options.after = *page.next;
  }
}

/// What of `tags` is not in `others`.
Tags without(const Tags& tags, const Tags& others) {
  Tags out;
  std::set_difference(tags.begin(), tags.end(), others.begin(), others.end(), std::inserter(out, out.end()));
  return out;
}

std::map<std::string, std::string> contents(const std::string& directory) {
  std::map<std::string, std::string> out;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    if (entry.is_regular_file()) out[entry.path().string()] = read_file(entry.path().string());
  }
  return out;
}

TEST_CASE("a backup under load has everything that was acknowledged before it, and is one moment (S58)",
          "[backup]") {
  OpenedNode opened;
  const std::string copy = opened.directory.inside("backup");
  const std::string restored = opened.directory.inside("restored");
  const std::map<std::string, Durability> queues{{"sync", Durability::sync},
                                                 {"interval", Durability::interval}};
  std::map<std::string, std::unique_ptr<Load>> loads;
  for (const auto& [name, durability] : queues) {
    const auto queue = opened.create(name, {.durability = durability, .visibility_timeout = 1h});
    loads[name] = std::make_unique<Load>(queue, loads.empty() ? 1 : 10);
  }
  std::this_thread::sleep_for(1s);
  for (const auto& load : loads) REQUIRE(eventually([&] { return load.second->sent().size() > 100; }));
  std::map<std::string, Tags> sent;
  std::map<std::string, Tags> erased;
  for (const auto& [name, load] : loads) {
    erased[name] = load->erased();
    sent[name] = load->sent();
  }
  REQUIRE_NOTHROW(opened.node.backup(copy, {.bytes_per_second = 20 << 20}).value());
  std::map<std::string, Tags> touched;
  for (const auto& [name, load] : loads) {
    load->stop();
    touched[name] = load->touched();
  }
  REQUIRE(restore(copy, restored));
  auto node = Node::open({.data_dir = restored}).value();
  for (const auto& [name, load] : loads) {
    INFO(name);
    const Tags found = listed(node.open_queue(name).value());
    CHECK(sent[name].size() > 100);
    CHECK(without(without(sent[name], found), touched[name]).empty());
    CHECK(without(found, erased[name]) == found);
    // One moment: of each producer the first messages, without gaps.
    std::map<std::uint32_t, std::uint64_t> last;
    for (const BodyTag& tag : found) last[tag.producer] = tag.number;
    Tags expected;
    for (const auto& [producer, number] : last)
      for (std::uint64_t i = 1; i <= number; ++i) expected.insert({producer, i});
    CHECK(without(without(expected, found), touched[name]).empty());
  }
}

TEST_CASE("a restored directory is another one: ids skip, older receipts are stale (S58)", "[backup]") {
  OpenedNode opened;
  const auto queue = opened.create("orders");
  const auto first = queue.send("first").value();
  REQUIRE(queue.send("second"));
  const std::string receipt = queue.receive({.visibility_timeout = 50ms}).value().at(0).receipt();
  const std::string copy = opened.directory.inside("backup");
  REQUIRE(opened.node.backup(copy));
  const auto before = contents(copy);
  std::set<std::string> clusters{inspect(opened.directory.inside("data")).value().cluster_id};
  std::set<MessageId> ids{queue.send("of the old directory").value().id,
                          opened.create("later").send("x").value().id};
  for (const std::string name : {"one", "two"}) {
    const auto summary = restore(copy, opened.directory.inside(name)).value();
    CHECK(clusters.insert(summary.cluster_id).second);
    auto node = Node::open({.data_dir = opened.directory.inside(name)}).value();
    const auto orders = node.open_queue("orders").value();
    CHECK(orders.statistics().value().sent == 2);
    const auto again = orders.receive({.max_messages = 10, .wait = wait_limit}).value();
    REQUIRE(!again.empty());
    CHECK(orders.erase(receipt).error() == errc::stale_receipt);
    CHECK_FALSE(again[0].erase().value().already_gone);
    const auto sent = orders.send("third").value().id;
    CHECK(sent.incarnation == first.id.incarnation);
    CHECK(sent.sequence.value - first.id.sequence.value >= std::uint64_t{1} << 32);
    CHECK(ids.insert(sent).second);
    const auto later = node.create_queue("later").value().send("x").value().id;
    CHECK(ids.insert(later).second);
    CHECK(node.close());
  }
  CHECK(contents(copy) == before);
}

TEST_CASE("a backup is not opened, and only a complete one is restored", "[backup]") {
  OpenedNode opened;
  REQUIRE(opened.create("orders").send("hello"));
  const std::string copy = opened.directory.inside("backup");
  const std::string to = opened.directory.inside("to");
  REQUIRE(opened.node.backup(copy));
  CHECK(opened.node.backup(copy).error() == errc::invalid_argument);
  CHECK(Node::open({.data_dir = copy}).error() == errc::data_dir_unsupported);
  CHECK(restore(opened.directory.inside("data"), to).error() == errc::data_dir_unsupported);
  CHECK(restore(copy, opened.directory.inside("data")).error() == errc::invalid_argument);

  // As a crash would leave it.
  std::filesystem::rename(copy + "/BACKUP", copy + "/COPYING");
  CHECK(restore(copy, to).error() == errc::data_dir_unsupported);
  CHECK(Node::open({.data_dir = copy}).error() == errc::data_dir_unsupported);
  std::filesystem::rename(copy + "/COPYING", copy + "/BACKUP");

  const std::string state = copy + "/state/data.mdb";
  std::string bytes = read_file(state);
  bytes[bytes.size() / 2] = static_cast<char>(bytes[bytes.size() / 2] ^ 1);
  write_file(state, bytes);
  CHECK(restore(copy, to).error() == errc::corrupt);
  CHECK_FALSE(std::filesystem::exists(to));
}

TEST_CASE("a backup can be stopped, and ends when the node closes", "[backup]") {
  OpenedNode opened;
  const auto queue = opened.create("orders");
  REQUIRE(queue.send(std::string(200'000, 'x')));
  const std::string copy = opened.directory.inside("backup");
  std::stop_source stop;
  BackupOptions slow{.bytes_per_second = 10'000};
  slow.progress = [&](const Progress& progress) {
    CHECK(progress.done_bytes <= progress.all_bytes);
    stop.request_stop();
  };
  slow.stop = stop.get_token();
  CHECK(opened.node.backup(copy, slow).error() == errc::cancelled);
  CHECK_FALSE(std::filesystem::exists(copy));

  std::atomic<bool> begun{false};
  slow.stop = {};
  slow.progress = [&](const Progress&) { begun = true; };
  Result<BackupSummary> ended = errc::ok;
  std::thread other([&] { ended = opened.node.backup(copy, slow); });
  REQUIRE(eventually([&] { return begun.load(); }));
  CHECK(opened.node.close());
  opened.node = Node::open({.data_dir = opened.directory.inside("data")}).value();
  other.join();
  CHECK(ended.error() == errc::closed);
  CHECK_FALSE(std::filesystem::exists(copy));
}

TEST_CASE("a backup that keeps too many old pages is given up, and the node goes on (S54)", "[backup]") {
  TemporaryDirectory directory;
  constexpr std::uint64_t limit = 24 << 20;
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = limit}).value();
  const auto queue = node.create_queue("orders").value();
  for (int i = 0; i < 40; ++i) REQUIRE(queue.send(std::string(100'000, 'x')));
  std::atomic<bool> stopped{false};
  auto churn = std::async(std::launch::async, [&] {
    std::set<std::string> errors;
    while (!stopped) {
      const auto sent = queue.send(std::string(100'000, 'y'));
      if (!sent && sent.error() != errc::storage_full) errors.insert(sent.error().text());
      for (const auto& delivery : queue.receive().value()) {
        if (const auto erased = delivery.erase(); !erased) errors.insert(erased.error().text());
      }
    }
    return errors;
  });
  const auto ended = node.backup(directory.inside("backup"), {.bytes_per_second = 50'000});
  stopped = true;
  CHECK(churn.get() == std::set<std::string>{});
  INFO(ended.error().text());
  REQUIRE(ended.error() == errc::storage_full);
  CHECK(ended.error().detail.contains("old pages"));
  const auto facts = node.statistics().value();
  CHECK(facts.log_bytes + facts.state_bytes <= limit);
  CHECK(eventually([&] { return queue.send("small").has_value(); }));
}

}  // namespace
}  // namespace peerq::test
