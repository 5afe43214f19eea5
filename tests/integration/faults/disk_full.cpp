// A full disk: a real file system of 4 MiB that is filled to the last block, and the configured disk limit.

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mount.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <future>
#include <optional>
#include <set>
#include <thread>

#include "adapters/storage/disk/reserve_file.hpp"
#include "harness/history/body.hpp"
#include "harness/sim/virtual_spread_node.hpp"
#include "harness/storage/disk_usage.hpp"
#include "harness/storage/page_size.hpp"
#include "integration/support/opened.hpp"
#include "peerq/backup.hpp"
#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/mounted_disk.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// A disk that a node shares with another program.
class SmallDisk : public MountedDisk {
 public:
  using MountedDisk::MountedDisk;

  std::string data() const { return inside("data"); }
  /// Somebody else takes all but about `left` bytes, without writing them.
  void take_all_but(std::uint64_t left, const std::string& name) {
    const int file = ::open(inside(name).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    REQUIRE(file >= 0);
    off_t size = 0;
    for (off_t step = 64 << 20; step >= 4096; step /= 4) {
      // btrfs updates its free space only when it commits.
      while (::syncfs(file) == 0 && free_bytes() >= left + static_cast<std::uint64_t>(step) &&
             ::fallocate(file, 0, size, step) == 0)
        size += step;
    }
    ::close(file);
  }
  /// Has the effect of `fill` on a tmpfs, without needing memory for a large one.
  void resize_to_contents() {
    REQUIRE(eventually([this] {
      const auto space = std::filesystem::space(path());
      const std::string options = fmt::format("size={}", space.capacity - space.free);
      return ::mount("tmpfs", path().c_str(), "tmpfs", MS_REMOUNT, options.c_str()) == 0;
    }));
  }
  /// Returns when no file of the node has been written for a second.
  void await_idle_node() const {
    const auto last_write = [this] {
      auto latest = std::filesystem::file_time_type::min();
      for (const auto& file : std::filesystem::recursive_directory_iterator(data()))
        latest = std::max(latest, file.last_write_time());
      return latest;
    };
    for (auto before = last_write();; before = last_write()) {
      std::this_thread::sleep_for(1s);
      run("sync -f data");
      if (last_write() == before) return;
    }
  }
  void empty() { ::unlink(inside("filler").c_str()); }
};

/// Sends until it is refused; what was acknowledged.
std::set<std::uint64_t> send_until_full(const Queue& queue, std::uint64_t first, std::size_t size = 1'000) {
  std::set<std::uint64_t> sent;
  for (std::uint64_t number = first; sent.size() < 100'000; ++number) {
    const auto result = queue.send(history::make_body({1, number}, size), {.timeout = wait_limit});
    if (!result) {
      INFO(result.error().text());
      CHECK(result.error() == errc::storage_full);
      return sent;
    }
    sent.insert(number);
  }
  return sent;
}

/// Receives and deletes up to `most` messages; takes them out of `sent`.
void take_out(const Queue& queue, std::set<std::uint64_t>& sent, std::size_t most) {
  while (most > 0) {
    const auto count = static_cast<std::uint32_t>(std::min<std::size_t>(most, 50));
    const auto received = queue.receive({.max_messages = count}).value();
    if (received.empty()) return;
    for (const auto& delivery : received) {
      const auto tag = history::read_body(delivery.bytes());
      REQUIRE(tag);
      CHECK(sent.erase(tag->number) == 1);
      REQUIRE_NOTHROW(delivery.erase().value());
    }
    most -= received.size();
  }
}

void close(Node& node) { REQUIRE_NOTHROW(node.close().value()); }

/// Room comes with the checkpoint that follows the deletes, and not only when the store shrinks after 10 s.
bool accepts_soon(const Queue& queue, std::uint64_t number) {
  return eventually([&] { return queue.send(history::make_body({1, number}, 1'000)).has_value(); }, 8s,
                    200ms);
}

/// Whether the node says that it is full, which a checkpoint takes back when it has made room inside the
/// files.
bool says_full(Node& node, const Queue& queue, std::set<std::uint64_t>& sent) {
  for (std::uint64_t tries = 1; tries <= 20; ++tries) {
    if (!node.statistics().value().accepts_sends) return true;
    sent.merge(send_until_full(queue, tries * 1'000'000));
  }
  return false;
}

TEST_CASE("api node: on a disk that is full to the last block, receives and deletes go on (S54)", "[disk]") {
  SmallDisk disk("4m");
  auto node = Node::open({.data_dir = disk.data()}).value();
  const auto queue = node.create_queue("orders").value();
  const auto marks = node.create_queue("marks", {.max_receives = 1}).value();
  REQUIRE(marks.send("parked soon"));
  auto sent = send_until_full(queue, 1);
  CHECK(sent.size() > 100);
  CHECK(says_full(node, queue, sent));

  disk.fill();
  sent.merge(send_until_full(queue, 200'000));  // a checkpoint may have made room inside the files
  const auto held = queue.receive({.max_messages = 3}).value();
  REQUIRE(held.size() == 3);
  CHECK(held[0].extend(5s));
  CHECK(held[0].release());
  CHECK(held[1].nack({.delay = 0ms, .reason = "full"}));
  CHECK(held[2].nack({.delay = 0ms}));
  for (const auto& delivery : marks.receive().value()) CHECK(delivery.reject("full"));
  take_out(queue, sent, 100'000);
  CHECK(sent.empty());
  CHECK(queue.receive().value().empty());

  disk.empty();
  CHECK(accepts_soon(queue, 900'000));
  CHECK(node.statistics().value().accepts_sends);
  close(node);
  node = Node::open({.data_dir = disk.data()}).value();
  CHECK(node.open_queue("orders").value().statistics().value().ready == 1);
  CHECK(node.open_queue("marks").value().statistics().value().parked == 1);
}

TEST_CASE("api node: a full disk fills and empties again and again without losing a message (S54)",
          "[disk]") {
  SmallDisk disk("4m");
  std::set<std::uint64_t> sent;
  std::uint64_t number = 1;
  for (int round = 0; round < 4; ++round) {
    auto node = Node::open({.data_dir = disk.data(), .memory_budget = limits::memory_budget_min}).value();
    const auto queue = node.create_queue("orders").value();
    REQUIRE(accepts_soon(queue, number));
    sent.insert(number++);
    const auto more = send_until_full(queue, number);
    number += more.size() + 1;
    sent.insert(more.begin(), more.end());
    CHECK(queue.statistics().value().ready == sent.size());
    if (round % 2 == 0) disk.fill();
    take_out(queue, sent, sent.size() - 20);
    disk.empty();
    if (round % 2 == 1) close(node);
  }
  auto node = Node::open({.data_dir = disk.data()}).value();
  take_out(node.open_queue("orders").value(), sent, 100'000);
  CHECK(sent.empty());
}

TEST_CASE("a backup to a full disk ends with storage_full and leaves nothing there (S54)", "[disk][backup]") {
  SmallDisk disk("1m");
  OpenedNode opened;
  const auto queue = opened.node.create_queue("orders").value();
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::string(200'000, 'x')));
  const std::uint64_t free = disk.free_bytes();
  CHECK(opened.node.backup(disk.data()).error() == errc::storage_full);
  CHECK(disk.free_bytes() == free);
  CHECK(queue.send("goes on"));
  REQUIRE(opened.node.backup(opened.directory.inside("backup")));
  CHECK(restore(opened.directory.inside("backup"), disk.data()).error() == errc::storage_full);
  CHECK(disk.free_bytes() == free);
}

/// Restores onto `disk` a backup whose files are `bytes` long and consist almost entirely of holes.
void restore_purged(const SmallDisk& disk, std::size_t bytes) {
  const TemporaryDirectory directory;
  auto node = Node::open({.data_dir = directory.inside("data")}).value();
  const std::vector<Message> batch(5, Message{.body = std::string(200'000, 'x')});
  const auto filled = node.create_queue("orders").value();
  for (std::size_t sent = 0; sent < bytes; sent += 1'000'000) REQUIRE(filled.send_each(batch));
  close(node);
  // Each close writes a checkpoint, and the log is trimmed a part at a time.
  for (int round = 0; round < 4; ++round) {
    node = Node::open({.data_dir = directory.inside("data")}).value();
    REQUIRE(node.open_queue("orders").value().purge());
    close(node);
  }
  REQUIRE(backup(directory.inside("data"), directory.inside("backup")));
  restore(directory.inside("backup"), disk.data()).value();
  REQUIRE(std::filesystem::file_size(disk.data() + "/state/data.mdb") > bytes);
}

TEST_CASE("api node: a restored directory with more holes than the disk has room fills and drains (S54)",
          "[disk][backup]") {
  SmallDisk disk("8m");
  restore_purged(disk, 24 << 20);
  const std::size_t size = GENERATE(20'000U, 100'000U);
  auto node = Node::open({.data_dir = disk.data()}).value();
  for (std::uint64_t round = 1; round <= 4; ++round) {
    CAPTURE(size, round);
    std::set<std::uint64_t> sent;
    // The room of the round before returns with a checkpoint.
    REQUIRE(eventually([&] {
      sent.merge(send_until_full(node.open_queue("orders").value(), sent.size(), size));
      return sent.size() * size > 1 << 20;
    }));
    if (round % 2 == 0) close(node);
    if (round > 2) disk.fill();
    if (round % 2 == 0) node = Node::open({.data_dir = disk.data()}).value();
    take_out(node.open_queue("orders").value(), sent, 100'000);
    CHECK(sent.empty());
    disk.empty();
  }
  close(node);
  CHECK(inspect(disk.data(), {.check = true}).value().damage_count == 0);
}

TEST_CASE("api node: holes that the disk has room for are filled before others take the room (S54)",
          "[disk][backup]") {
  SmallDisk disk("64m");
  restore_purged(disk, 6 << 20);
  auto node = Node::open({.data_dir = disk.data()}).value();
  CHECK_FALSE(std::filesystem::exists(disk.data() + "/RESERVE"));
  const auto queue = node.open_queue("orders").value();
  std::set<std::uint64_t> sent{0};
  REQUIRE(accepts_soon(queue, 0));
  disk.fill();
  sent.merge(send_until_full(queue, 1, 6'000));
  take_out(queue, sent, 100'000);
  CHECK(sent.empty());
  close(node);
}

TEST_CASE("api node: a full disk is drained where overwriting a page needs a new block (S54)",
          "[disk][loop_device]") {
  const bool reflinked = GENERATE(false, true);
  CAPTURE(reflinked);
  SmallDisk disk("300M", reflinked ? "mkfs.xfs -q" : "mkfs.btrfs -q");
  disk.take_all_but(12 << 20, "others");
  auto node = Node::open({.data_dir = disk.data(), .call_timeout = wait_limit}).value();
  auto queue = node.create_queue("orders").value();
  std::set<std::uint64_t> sent;
  for (std::uint64_t number = 1; number <= 60; ++number) {
    REQUIRE(queue.send(history::make_body({1, number}, 20'000)));
    sent.insert(number);
  }
  close(node);
  if (reflinked) disk.run("cp -r --reflink=always data/log data/state .");
  node = Node::open({.data_dir = disk.data(), .call_timeout = wait_limit}).value();
  queue = node.open_queue("orders").value();
  // Sends would unshare the log's pages.
  if (!reflinked) sent.merge(send_until_full(queue, 1'000, 100'000));
  // The node releases its reserve for a checkpoint in progress, and could not keep the filler from taking it.
  disk.await_idle_node();
  disk.take_all_but(0, "filler");
  take_out(queue, sent, 100'000);
  CHECK(sent.empty());
  disk.empty();
  CHECK(accepts_soon(queue, 1));
  close(node);
  CHECK(inspect(disk.data(), {.check = true}).value().damage_count == 0);
}

TEST_CASE("each part of the reserve that is released becomes free on btrfs (S54)", "[disk][loop_device]") {
  constexpr std::uint64_t part = 1 << 20;
  const SmallDisk disk("300M", "mkfs.btrfs -q");
  const auto free_after_sync = [&] {
    disk.run("sync -f .");
    return disk.free_bytes();
  };
  storage::ReserveFile reserve;
  reserve.open(disk.data(), 4 * part);
  reserve.fill();
  const std::uint64_t before = free_after_sync();
  for (std::uint64_t released = part; reserve.release(part); released += part)
    CHECK(free_after_sync() - before == released);
  CHECK(reserve.held() == 0);
}

TEST_CASE("api node: a directory on a full disk is refused, and opens when there is room", "[disk]") {
  SmallDisk disk("4m");
  disk.fill();
  auto refused = Node::open({.data_dir = disk.data()});
  INFO(refused.error().text());
  REQUIRE(refused.error() == errc::storage_full);
  disk.empty();
  auto node = Node::open({.data_dir = disk.data()}).value();
  CHECK(node.create_queue("orders").value().send("hello"));
}

TEST_CASE("api node: a full disk still opens what is on it, and it can be drained", "[disk]") {
  SmallDisk disk("4m");
  std::set<std::uint64_t> sent;
  {
    auto node = Node::open({.data_dir = disk.data()}).value();
    sent = send_until_full(node.create_queue("orders").value(), 1);
  }
  disk.fill();
  auto node = Node::open({.data_dir = disk.data()}).value();
  take_out(node.open_queue("orders").value(), sent, 100'000);
  CHECK(sent.empty());
  close(node);
}

TEST_CASE("api node: runs of a schedule are lost while the disk is full, and come when it is not (S54, S79)",
          "[disk]") {
  TemporaryDirectory directory;
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 3 << 20}).value();
  const auto queue = node.create_queue("orders").value();
  const auto ticks = node.create_queue("ticks").value();
  const auto schedule = [&] { return ticks.schedules().value().at(0); };
  REQUIRE(ticks.put_schedule("s", {.specification = "every 1s", .body = "tick"}));
  REQUIRE(send_until_full(queue, 1).size() > 100);
  // A checkpoint may find room again.
  REQUIRE(eventually([&] { return send_until_full(queue, 1).empty() && schedule().lost >= 2; }));
  REQUIRE(queue.purge());
  const auto before = schedule().sent;
  CHECK(eventually([&] { return schedule().sent >= before + 2; }));
}

TEST_CASE("api node: a message that can never fit on the disk is refused, others go on (S54)", "[disk]") {
  TemporaryDirectory directory;
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 3 << 20}).value();
  const auto queue = node.create_queue("orders", {.max_message_size = 16 << 20}).value();
  CHECK(queue.send(std::string(4 << 20, 'x')).error() == errc::storage_full);
  CHECK(queue.send("small"));
  CHECK(queue.send(std::string(100'000, 'x')));
  CHECK(queue.receive({.max_messages = 2}).value().size() == 2);
  close(node);
}

TEST_CASE("api node: on a full disk a result is refused, and the delete without it goes on (S54, S77)",
          "[disk]") {
  TemporaryDirectory directory;
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 3 << 20}).value();
  const auto work = node.create_queue("work").value();
  work.request_async("question", {.timeout = 1h}, [](const Result<RequestOutcome>&) {});
  const auto question = await_delivery(work);
  const auto filler = node.create_queue("filler").value();
  std::uint64_t first = 1;
  REQUIRE(eventually([&] {
    send_until_full(filler, first += 100'000, 6'000);
    std::this_thread::sleep_for(100ms);  // what is checkpointed leaves room once more
    return !node.statistics().value().accepts_sends;
  }));
  CHECK(question.done("answer").error() == errc::storage_full);
  CHECK_FALSE(question.erase().value().already_gone);
}

TEST_CASE("api node: max_disk_bytes is kept, and sends are accepted again after a drain (S54)", "[disk]") {
  TemporaryDirectory directory;
  constexpr std::uint64_t limit = 3 * 1024 * 1024;
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = limit}).value();
  const auto queue = node.create_queue("orders").value();
  std::uint64_t number = 1;
  for (int round = 0; round < 3; ++round) {
    auto sent = send_until_full(queue, number, 6'000);
    number += 200'000;
    CHECK(sent.size() > 20);
    const auto facts = node.statistics().value();
    CHECK(facts.log_bytes + facts.state_bytes <= limit);
    take_out(queue, sent, 100'000);
    CHECK(sent.empty());
    REQUIRE(accepts_soon(queue, number));
    take_out(queue, sent = {number}, 1);
    ++number;
  }
  const auto facts = node.statistics().value();
  CHECK(facts.log_bytes + facts.state_bytes <= limit);
}

TEST_CASE("api node: with large pages a full queue is drained and takes messages again (S54)", "[disk]") {
  const std::uint32_t page_size = GENERATE(16'384U, 32'768U);
  const std::size_t size = GENERATE(5'000U, 17'000U);
  CAPTURE(page_size, size);
  const SmallDisk disk("32m");
  for (const char* folder : {"/log", "/state"}) create_lmdb_file(disk.data() + folder, page_size);
  auto node =
      Node::open({.data_dir = disk.data(), .max_disk_bytes = 1 << 20, .call_timeout = wait_limit}).value();
  const auto queue = node.create_queue("orders").value();
  for (std::uint64_t round = 1; round <= 3; ++round) {
    std::set<std::uint64_t> sent;
    REQUIRE(eventually([&] {
      sent.merge(send_until_full(queue, sent.size(), size));
      return sent.size() * size > std::size_t{32} * page_size;
    }));
    take_out(queue, sent, 100'000);
    CHECK(sent.empty());
    const auto facts = node.statistics().value();
    CHECK(facts.log_bytes + facts.state_bytes <= 256 * page_size);
  }
  close(node);
  CHECK(inspect(disk.data(), {.check = true}).value().damage_count == 0);
}

TEST_CASE("api node: a refused send makes the log drop what the last checkpoint holds (S54)", "[disk]") {
  struct Checkpoints final : Observer {
    void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
      if (event == NodeEvent::checkpoint_done) ++done;
    }
    std::atomic<int> done = 0;
  };
  const TemporaryDirectory directory;
  const auto checkpoints = std::make_shared<Checkpoints>();
  const std::string data = directory.inside("data");
  auto node = Node::open({.data_dir = data, .max_disk_bytes = 32 << 20, .observer = checkpoints}).value();
  const auto queue = node.create_queue("orders", {.max_message_size = 16 << 20}).value();
  const auto refusal_empties_the_log = [&] {
    CHECK(queue.send(std::string(15 << 20, 'x')).error() == errc::storage_full);
    return eventually([&] {
      const auto found = inspect(data);
      const auto is_empty = [](const ShardInspection& one) { return one.first_index > one.last_index; };
      return found && std::ranges::all_of(found->shards, is_empty);
    });
  };
  REQUIRE(refusal_empties_the_log());  // so that the next refusal finds no shard to checkpoint
  const int before = checkpoints->done;
  REQUIRE(queue.send(std::string(5 << 20, 'x')));
  REQUIRE(eventually([&] { return checkpoints->done > before; }));
  CHECK(refusal_empties_the_log());
}

TEST_CASE("api node: expiry on a full disk frees space, also with dead letters (S38, S54)", "[disk]") {
  TemporaryDirectory directory;
  const NodeOptions options{
      .data_dir = directory.inside("data"), .max_disk_bytes = 16 << 20, .call_timeout = wait_limit};
  std::optional<Node> node = Node::open(options).value();
  REQUIRE(node->create_queue("dead"));
  Queue queue = node->create_queue("orders", {.time_to_live = 2s, .dead_letter_queue = "dead"}).value();
  const Queue memory =
      node->create_queue("memory", {.durability = Durability::memory, .time_to_live = 3s}).value();
  const std::vector<Message> batch(100, Message{.body = std::string(50, 'x')});
  for (auto sent = queue.send_each(batch); sent; sent = queue.send_each(batch)) {
  }
  REQUIRE(memory.send("takes no disk"));
  CHECK(eventually([&] { return memory.statistics().value().expired == 1; }));
  CHECK(queue.receive().has_value());
  close(*node);
  node.reset();
  node = Node::open(options).value();
  queue = node->open_queue("orders").value();
  const auto before = node->statistics().value();
  CHECK(queue.purge());
  CHECK(node->open_queue("dead").value().purge());
  const bool accepts = accepts_soon(queue, 1);
  const auto after = node->statistics().value();
  CAPTURE(before.log_bytes, before.state_bytes, after.log_bytes, after.state_bytes);
  CHECK(accepts);
}

TEST_CASE("api node: on a full disk what expires makes room, although others make dead letters (S54, S63)",
          "[disk]") {
  TemporaryDirectory directory;
  Node node =
      Node::open(
          {.data_dir = directory.inside("data"), .max_disk_bytes = 3 << 20, .call_timeout = wait_limit})
          .value();
  const Queue work = node.create_queue("work", {.dead_letter_queue = "dead"}).value();
  for (int i = 0; i < 10; ++i) REQUIRE(work.send("bad"));
  const Queue queue = node.create_queue("orders").value();
  REQUIRE(send_until_full(queue, 1).size() > 100);
  for (const auto& delivery : work.receive({.max_messages = 10}).value()) CHECK(delivery.reject("bad"));
  // Only now, because a queue whose messages expire never fills up on a slow machine.
  REQUIRE(node.update_queue("orders", QueueOptions{.retention = 1s}));
  CHECK(eventually([&] { return queue.statistics().value().ready == 0; }));
  CHECK(accepts_soon(queue, 900'000));
}

/// Answers of calls that were made at once, on a disk that has no room for all of them.
struct Answers {
  std::atomic<int> good = 0;
  std::atomic<int> full = 0;
  std::atomic<int> wrong = 0;

  auto note() {
    return [this](const auto& result) {
      ++(result ? good : result.error() == errc::storage_full ? full : wrong);
    };
  }
  /// Some found room, the others did not happen (S57).
  void check(int calls) {
    CHECK(eventually([&] { return good + full + wrong == calls; }));
    CHECK(good > 0);
    CHECK(full > 0);
    CHECK(wrong == 0);
  }
};

/// 100 times this is three times the disk.
const std::string large(100'000, 'x');

struct SmallLimit {
  TemporaryDirectory directory;
  Node node =
      Node::open(
          {.data_dir = directory.inside("data"), .max_disk_bytes = 3 << 20, .call_timeout = wait_limit})
          .value();
  Queue queue = node.create_queue("orders").value();

  /// The way out of a full disk.
  void check_purge() {
    CHECK(queue.purge());
    CHECK(accepts_soon(queue, 1));
    CHECK(eventually([&] { return queue.send(large).has_value(); }));
  }
};

TEST_CASE("api node: of many sends at once those are accepted that the disk has room for (S54)", "[disk]") {
  SmallLimit small;
  for (int round = 0; round < 3; ++round) {
    Answers answers;
    // The space of the last purge returns with a checkpoint. Until then, all sends may be refused.
    CHECK(eventually([&] {
      answers.full = 0;
      for (int i = 0; i < 100; ++i) small.queue.send_async(large, {.timeout = wait_limit}, answers.note());
      REQUIRE(eventually([&] { return answers.good + answers.full + answers.wrong == 100; }));
      return round == 0 || answers.full < 100;
    }));
    answers.check(100);
    CHECK(small.queue.statistics().value().ready == static_cast<std::uint64_t>(answers.good));
    small.check_purge();
    CHECK(small.queue.purge());
  }
}

TEST_CASE("api node: of many results and transactions at once those happen that the disk has room for (S54)",
          "[disk]") {
  SmallLimit small;
  const auto work = small.node.create_queue("work").value();
  for (int i = 0; i < 60; ++i) REQUIRE(work.send_request("question", {.timeout = 1h}));
  const auto questions = work.receive({.max_messages = 60}).value();
  REQUIRE(questions.size() == 60);
  Answers answers;
  for (const auto& question : questions) {
    work.done_async(question, large, {}, answers.note());
    small.node.transact_async(Transaction().send(small.queue, large), {}, answers.note());
  }
  answers.check(120);
  small.check_purge();
}

TEST_CASE("api node: blocked sends are checked against the disk limit when they resume (S15, S54)",
          "[disk]") {
  SmallLimit small;
  const auto narrow =
      small.node.create_queue("narrow", {.max_messages = 1, .overflow = Overflow::block}).value();
  REQUIRE(narrow.send("first"));
  Answers answers;
  for (int i = 0; i < 60; ++i) narrow.send_async(large, {.timeout = wait_limit}, answers.note());
  REQUIRE(small.queue.send(large));
  CHECK(answers.good + answers.full + answers.wrong == 0);
  REQUIRE(
      small.node.update_queue("narrow", QueueOptions{.max_messages = 1'000, .overflow = Overflow::block}));
  answers.check(60);
  CHECK(narrow.purge());
  small.check_purge();
}

TEST_CASE("api node: messages that are written later find the room that was promised them (S54, S82)",
          "[disk]") {
  SmallDisk disk("4m");
  Node node = Node::open({.data_dir = disk.data(), .call_timeout = wait_limit}).value();
  const auto queue =
      node.create_queue("later", {.durability = Durability::interval, .sync_interval = 10s}).value();
  // The least that takes a page of its own.
  const std::string body(2'100, 'x');
  for (int round = 0; round < 3; ++round) {
    Answers answers;
    for (int i = 0; i < 2'000; ++i) queue.send_async(body, {.timeout = wait_limit}, answers.note());
    answers.check(2'000);
    CHECK(queue.statistics().value().ready == static_cast<std::uint64_t>(answers.good));
    CHECK(queue.purge());
    CHECK(accepts_soon(queue, 1));
    CHECK(queue.purge());
  }
}

TEST_CASE("api node: dead letters from memory wait until the disk has room for them (S41, S54)", "[disk]") {
  SmallLimit small;
  const auto work =
      small.node
          .create_queue("work",
                        {.durability = Durability::memory, .max_receives = 1, .dead_letter_queue = "orders"})
          .value();
  for (int i = 0; i < 60; ++i) REQUIRE(work.send(large));
  for (const auto& delivery : work.receive({.max_messages = 60, .max_bytes = 60 << 20}).value())
    REQUIRE(delivery.reject("bad"));
  bool sent = false;
  std::size_t arrived = 0;
  CHECK(eventually([&] {
    // The dead letters may have taken the last of the room already.
    sent = sent || small.queue.send("beside them").has_value();
    arrived += small.queue.receive_and_delete({.max_messages = 5}).value().size();
    return arrived == 61;
  }));
  small.check_purge();
}

/// Sends messages of 100 bytes until a checkpoint finds no more room. Returns how many were stored.
std::uint64_t fill_with_small_messages(const Queue& queue) {
  const std::vector<Message> batch(50, Message{.body = std::string(100, 'x')});
  for (int refusals = 0; refusals < 10;) {
    const auto sent = queue.send_each(batch);
    refusals = sent ? 0 : refusals + 1;
    if (sent) continue;
    REQUIRE(sent.error() == errc::storage_full);
    std::this_thread::sleep_for(20ms);
  }
  return queue.statistics().value().ready;
}

enum class Ending : std::uint8_t { none, delay, reason, reject, dead_letter };

/// Receives `count` messages and ends their leases. Returns how many batches were refused for space.
int lease_and_end(const Queue& queue, std::uint64_t count, Ending ending) {
  int refused = 0;
  while (count > 0) {
    const auto received = queue.receive({.max_messages = 50}).value();
    REQUIRE_FALSE(received.empty());
    count -= received.size();
    if (ending == Ending::none) continue;
    const std::string reason(ending == Ending::reason ? 1'000 : 0, 'r');
    const Error error = ending == Ending::reject
                            ? queue.reject(received, reason).error()
                            : queue.nack(received, {.delay = 5min, .reason = reason}).error();
    if (error != errc::ok && error != errc::storage_full) FAIL(error.text());
    refused += error == errc::storage_full ? 1 : 0;
  }
  return refused;
}

TEST_CASE("api node: every message of a full node can be leased and returned within the budget (S54)",
          "[disk][heavy]") {
  const bool has_limit = GENERATE(false, true);
  const Ending ending =
      GENERATE(Ending::none, Ending::delay, Ending::reason, Ending::reject, Ending::dead_letter);
  CAPTURE(has_limit, ending);
  constexpr std::uint64_t size = 6 << 20;
  SmallDisk disk(has_limit ? "32m" : "6m");
  const NodeOptions options{
      .data_dir = disk.data(), .max_disk_bytes = has_limit ? size : 0, .call_timeout = wait_limit};
  auto node = Node::open(options).value();
  const Queue queue = node.create_queue("orders", {.visibility_timeout = 1h,
                                                   .max_receives = ending == Ending::dead_letter ? 1U : 9U,
                                                   .dead_letter_queue = "dead"})
                          .value();
  const std::uint64_t sent = fill_with_small_messages(queue);
  CHECK(sent > 5'000);
  if (!has_limit) disk.fill();
  const int refused = lease_and_end(queue, sent, ending);
  if (ending != Ending::reject) CHECK((refused > 0) == (ending == Ending::reason));
  const auto files = node.statistics().value();
  CHECK(files.log_bytes + files.state_bytes <= size);
  close(node);

  node = Node::open(options).value();
  const Queue again = node.open_queue("orders").value();
  const Queue dead = node.open_queue("dead").value();
  const auto left = again.statistics().value();
  CHECK(left.in_flight + left.delayed + dead.statistics().value().ready == sent);
  CHECK(again.purge());
  CHECK(dead.purge());
  CHECK(accepts_soon(again, 1));
}

/// Leaves `count` messages of 1 kB in a directory as a crash does: only the journal has them.
void crash_with_messages(const std::string& directory, int count) {
  const TemporaryDirectory first;
  auto node = Node::open({.data_dir = first.inside("data")}).value();
  const Queue queue = node.create_queue("orders").value();
  const std::vector<Message> batch(100, Message{.body = std::string(1'000, 'x')});
  for (int sent = 0; sent < count; sent += 100) REQUIRE(queue.send_each(batch));
  std::filesystem::copy(first.inside("data"), directory, std::filesystem::copy_options::recursive);
}

/// Larger pages need larger reserves.
std::uint64_t new_directory_bytes_max() { return 1024 * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)); }

template <class Opened>
void check_new_directory(const SmallDisk& disk) {
  for (int run = 0; run < 2; ++run) {
    auto opened = Opened::open({.data_dir = disk.data()}).value();
    REQUIRE(opened.create_queue("orders").value().send("hello"));
    CHECK(disk_usage(disk.data()) <= new_directory_bytes_max());
    REQUIRE(opened.close());
    CHECK(disk_usage(disk.data()) <= new_directory_bytes_max());
  }
}

TEST_CASE("a new directory with one queue takes at most 4 MiB, open or closed", "[disk][reserve]") {
  const std::string size = GENERATE("64m", "4g");
  check_new_directory<Node>(SmallDisk(size));
  check_new_directory<Client>(SmallDisk(size));
}

void send_batches(const Queue& queue, std::size_t batches, std::size_t count, std::size_t size) {
  const std::vector<Message> batch(count, Message{.body = std::string(size, 'x')});
  for (std::size_t i = 0; i < batches; ++i) REQUIRE(queue.send_each(batch));
}

TEST_CASE("a new directory is small on each file system, and is drained after it has grown (S54)",
          "[disk][reserve][loop_device]") {
  const std::string mkfs = GENERATE("mkfs.ext4 -q -m 0 -b 4096", "mkfs.xfs -q", "mkfs.btrfs -q");
  CAPTURE(mkfs);
  SmallDisk disk("300M", mkfs);
  check_new_directory<Client>(disk);
  auto node = Node::open({.data_dir = disk.data(), .call_timeout = wait_limit}).value();
  const Queue queue = node.open_queue("orders").value();
  send_batches(queue, 20, 10, 10'000);
  disk.await_idle_node();
  CHECK(disk_usage(disk.data()) > 12 << 20);
  disk.take_all_but(0, "filler");
  CHECK(drain_bodies(queue).size() == 202);
  close(node);
}

TEST_CASE("a directory of any size is drained after another program has filled a large disk (S54)",
          "[disk][reserve]") {
  const auto [batches, count, size] = GENERATE(table<std::size_t, std::size_t, std::size_t>(
      {{1, 1, 100}, {3, 10, 10'000}, {6, 500, 1}, {1, 15, 200'000}, {40, 10, 30'000}}));
  const bool is_spread = GENERATE(false, true);
  const bool restarts = GENERATE(false, true);
  CAPTURE(batches, count, size, is_spread, restarts);
  SmallDisk disk("4g");
  const NodeOptions options{.data_dir = disk.data(), .call_timeout = wait_limit};
  std::optional<Node> node = Node::open(options).value();
  QueueOptions queue_options;
  if (is_spread) queue_options = {.partitions = 2, .placement = QueuePlacement::spread};
  Queue queue = node->create_queue("orders", queue_options).value();
  send_batches(queue, batches, count, size);
  disk.resize_to_contents();
  // The node has not noticed yet, and must not spend its reserve on these.
  const std::size_t sent = batches * count + send_until_full(queue, 1, 30'000).size();
  if (restarts) {
    node.reset();
    disk.resize_to_contents();
    node = Node::open(options).value();
    queue = node->open_queue("orders").value();
  }
  std::size_t deleted = 0;
  CHECK(eventually([&] {
    deleted += drain_bodies(queue).size();
    return deleted == sent;
  }));
  if (batches * count * size > 1 << 20 && !is_spread) CHECK(accepts_soon(queue, 1));
  close(*node);
  CHECK(inspect(disk.data(), {.check = true}).value().damage_count == 0);
}

TEST_CASE("the reserve of a small directory holds the replies of 64 sessions (S18, S54)", "[disk][reserve]") {
  SmallDisk disk("4g");
  auto node = Node::open({.data_dir = disk.data(), .call_timeout = wait_limit}).value();
  const Queue queue = node.create_queue("orders", {.visibility_timeout = 1h}).value();
  send_batches(queue, 1, 64, 1);
  std::vector<Session> sessions;
  while (sessions.size() < 64) sessions.push_back(node.open_session().value());
  disk.resize_to_contents();
  // The first step of the reserve holds about 180 replies for each of them.
  const auto run_long_job = [&queue](const Session& session) {
    const auto job = queue.receive().value();
    for (std::uint64_t number = 1; number <= 300; ++number)
      queue.in(session.request(number)).extend(job, 1h).value();
    queue.erase(job).value();
  };
  std::vector<std::future<void>> workers;
  workers.reserve(sessions.size());
  for (const Session& session : sessions)
    workers.push_back(std::async(std::launch::async, run_long_job, session));
  for (auto& worker : workers) REQUIRE_NOTHROW(worker.get());
  CHECK(queue.statistics().value().in_flight == 0);
  close(node);
}

TEST_CASE("api node: after a crash, a limit below the present size lets a queue be drained or purged (S54)",
          "[disk]") {
  const bool purges = GENERATE(false, true);
  const TemporaryDirectory directory;
  crash_with_messages(directory.inside("data"), 5'000);
  auto node =
      Node::open(
          {.data_dir = directory.inside("data"), .max_disk_bytes = 2 << 20, .call_timeout = wait_limit})
          .value();
  const Queue queue = node.open_queue("orders").value();
  CHECK(queue.send("more").error() == errc::storage_full);
  if (purges) CHECK(queue.purge());
  CHECK(drain_bodies(queue).size() == (purges ? 0 : 5'000));
  CHECK(accepts_soon(queue, 1));
  close(node);
}

TEST_CASE("api node: a consumer returns a failed message when its reason does not fit (S54)", "[disk]") {
  const TemporaryDirectory directory;
  crash_with_messages(directory.inside("data"), 5'000);
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 2 << 20}).value();
  const Queue queue = node.open_queue("orders").value();
  REQUIRE(queue.receive().value().at(0).nack({.reason = "failed"}).error() == errc::storage_full);
  Consumer consumer(queue, [](const Delivery&) { return retry_in(1h, "failed"); });
  CHECK(eventually([&] { return queue.statistics().value().delayed > 0; }));
  consumer.stop();
  close(node);
}

TEST_CASE("api node: a directory whose log does not fit into its state opens, and can be emptied (S54)",
          "[disk]") {
  const bool purges = GENERATE(false, true);
  SmallDisk disk("32m");
  crash_with_messages(disk.data(), 5'000);
  // The records move to the log's own file, as they have when a node has run out of space.
  const int log = ::open((disk.data() + "/log/data.mdb").c_str(), O_WRONLY | O_CLOEXEC);
  REQUIRE(::fallocate(log, FALLOC_FL_KEEP_SIZE, 0, 8 << 20) == 0);
  ::close(log);
  disk.take_all_but(2 << 20, "others");
  const NodeOptions options{
      .data_dir = disk.data(), .memory_budget = limits::memory_budget_min, .call_timeout = wait_limit};
  for (int run = 0; run < 2; ++run) {
    auto opened = Node::open(options);
    if (!opened) FAIL(opened.error().text());
    const Queue queue = opened->open_queue("orders").value();
    CHECK(queue.statistics().value().ready == 5'000);
    CHECK(queue.send("more").error() == errc::storage_full);
    if (run == 1 && purges) CHECK(queue.purge());
    if (run == 1) CHECK(drain_bodies(queue).size() == (purges ? 0 : 5'000));
    // A checkpoint finds space then, and the log drops the 50 sends.
    CHECK((run == 0 || eventually([&] {
             const auto found = inspect(disk.data());
             return found && found->shards.at(data_shard.value).first_index > 50;
           })));
    close(*opened);
  }
  CHECK(inspect(disk.data(), {.check = true}).value().damage_count == 0);
}

TEST_CASE("api node: a spread queue is refused at once if its shards do not fit (S54)", "[disk]") {
  const bool has_limit = GENERATE(false, true);
  SmallDisk disk("16m");
  auto node = Node::open({.data_dir = disk.data(), .max_disk_bytes = has_limit ? 1U << 20 : 0}).value();
  REQUIRE(node.create_queue("orders"));
  if (!has_limit) disk.take_all_but(256 << 10, "others");
  const auto refused = node.create_queue("spread", {.partitions = 2, .placement = QueuePlacement::spread});
  CHECK(refused.error() == errc::storage_full);
  CHECK(node.open_queue("spread").error() == errc::queue_not_found);
}

TEST_CASE("a client that connects to a full node can return messages and purge (S18, S54)", "[disk]") {
  const TemporaryDirectory directory;
  crash_with_messages(directory.inside("data"), 2'000);
  auto node = Node::open({.data_dir = directory.inside("data"), .max_disk_bytes = 1 << 20}).value();
  REQUIRE_FALSE(node.statistics().value().accepts_sends);
  const Server server = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto client =
      Client::connect(server.addresses(), {.credentials = {.insecure = true}, .call_timeout = wait_limit})
          .value();
  const Queue queue = client.open_queue("orders").value();
  const Delivery delivery = queue.receive().value().at(0);
  CHECK(delivery.nack({.reason = "needs a note"}).error() == errc::storage_full);
  CHECK(delivery.nack({.delay = 5min}));
  CHECK(queue.pause_group("needs a row").error() == errc::storage_full);
  CHECK(queue.purge());
  CHECK(accepts_soon(queue, 1));
}

TEST_CASE("api node: new shards keep their space until their stores exist (S54)", "[disk]") {
  const bool is_limited = GENERATE(false, true);
  CAPTURE(is_limited);
  const SmallDisk disk(is_limited ? "64m" : "4m");
  VirtualSpreadNode test(disk.data(), is_limited ? 24 << 20 : 0);
  // Sends to the root take all that it offers.
  test.stores->before_open = [&test] { test.root->claim_room(test.root->usage().send_room); };
  const auto queue = test.node.create_queue("q", {.partitions = 2, .placement = QueuePlacement::spread});
  CHECK_NOTHROW(queue.value());
}

TEST_CASE("api node: the space for new shards is returned if their queue is refused (S54)", "[disk]") {
  const SmallDisk disk("4m");
  VirtualSpreadNode test(disk.data(), 0);
  test.node.create_queue("other").value();
  const QueueOptions options{.partitions = 2, .placement = QueuePlacement::spread};
  const std::uint32_t room = test.root->usage().replica_room;
  QueueOptions mismatched = options;
  mismatched.type = QueueType::fifo;
  mismatched.deduplication_scope = DeduplicationScope::group;
  mismatched.dead_letter_queue = "other";
  const Error error = test.node.create_queue("q", mismatched).error();
  INFO(error.text());
  CHECK(error == errc::invalid_argument);
  CHECK(test.root->usage().replica_room == room);
  CHECK(test.node.create_queue("q", options));
}

}  // namespace
}  // namespace peerq::test
