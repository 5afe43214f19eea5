// Salvaging corrupt data directories.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <filesystem>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "adapters/storage/inspect/table_reader.hpp"
#include "harness/storage/damaged_files.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "integration/support/queues.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using SalvagedBodies = std::vector<std::string>;

std::string job_body(int number) { return "job " + std::to_string(number) + '.'; }

SalvagedBodies job_bodies(int first, int end, int except = -1) {
  SalvagedBodies out;
  for (int number = first; number < end; ++number) {
    if (number != except) out.push_back(job_body(number));
  }
  return out;
}

std::map<std::string, std::string> files_below(const std::string& directory) {
  std::map<std::string, std::string> out;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory))
    out[entry.path().string()] = entry.is_regular_file() ? read_file(entry.path().string()) : "";
  return out;
}

struct SalvageRig {
  /// Closes the directory with the jobs from 0 to `count` in its tables.
  void fill(int count, const QueueOptions& options = {}) {
    Node before = Node::open({.data_dir = from}).value();
    std::vector<Message> messages;
    for (const std::string& body : job_bodies(0, count))
      messages.push_back({body, {.group_id = options.type == QueueType::fifo ? "group" : ""}});
    const auto sent =
        before.create_queue("jobs", options).value().send_each(std::span<const Message>(messages));
    for (const auto& one : sent.value()) ids.push_back(one.value().id);
    before.close().value();
  }

  /// Leaves the jobs from `first` to `end` in the journal, one commit each, and deletes the two oldest jobs
  /// after the first five of them.
  void send_and_kill(int first, int end) const {
    const std::string running = temporary.inside("running");
    if (std::filesystem::exists(from)) std::filesystem::rename(from, running);
    testkit::Simulation simulation;
    Node before = open_in_virtual_time(simulation, {.directory = running}).value();
    const Queue queue = before.create_queue("jobs").value();
    for (int number = first; number < end; ++number) {
      if (number == first + 5) queue.erase(queue.receive({.max_messages = 2}).value()).value();
      queue.send(job_body(number)).value();
    }
    simulation.run_for(std::chrono::seconds(3));
    copy_as_killed(running, from);
  }

  /// Also checks that the original stays as it is, and that the result is intact.
  void run() {
    node.reset();
    std::filesystem::remove_all(to);
    const auto before = files_below(from);
    summary = salvage(from, to).value();
    CHECK((files_below(from) == before));
    CHECK(inspect(to, {.check = true}).value().damage_count == 0);
    node.emplace(Node::open({.data_dir = to}).value());
  }

  SalvagedBodies bodies(const std::string& queue = "jobs") {
    return stored_bodies(node->open_queue(queue).value());
  }
  bool lists(const std::string& text) const {
    return std::ranges::any_of(summary.losses,
                               [&](const SalvageLoss& loss) { return loss.what.contains(text); });
  }

  TemporaryDirectory temporary;
  std::string from = temporary.inside("from");
  std::string to = temporary.inside("to");
  std::vector<MessageId> ids;
  SalvageSummary summary;
  std::optional<Node> node;
};

/// Zeroes the page of a table's first row, and returns how many rows it had.
int zero_first_leaf(const std::string& path, const std::string& table) {
  const auto file = storage::PageFile::open(path).value();
  const storage::PageMeta meta = file.newest_meta().value();
  const auto ignore = [](std::uint64_t, storage::PageFault) {};
  storage::TableReader reader(file, meta, storage::read_tables(file, meta, ignore).trees.at(table), ignore);
  const std::uint64_t page = reader.next()->page;
  int rows = 1;
  for (auto row = reader.next(); row && row->page == page; row = reader.next()) ++rows;
  write_file(path, read_file(path).replace(page * meta.page_size, meta.page_size, meta.page_size, '\0'));
  return rows;
}

}  // namespace

TEST_CASE("salvage: an intact directory keeps its queues, messages, schedules and users") {
  SalvageRig rig;
  const QueueOptions options{.type = QueueType::fifo,
                             .max_messages = 5,
                             .max_receives = 3,
                             .dead_letter_queue = "dead",
                             .content_based_deduplication = true,
                             .tags = {{"peerq:poison", "default"}}};
  const auto tomorrow =
      std::chrono::floor<Milliseconds>(std::chrono::system_clock::now() + std::chrono::hours(24));
  {
    Node before = Node::open({.data_dir = rig.from}).value();
    const Queue fifo = before.create_queue("fifo", options).value();
    for (const char* id : {"1", "2"})
      fifo.send("twice", {.attributes = {{"key", id}}, .group_id = "g", .deduplication_id = id}).value();
    fifo.pause_group("g").value();
    const Queue later = before.create_queue("later", {.durability = Durability::interval}).value();
    later.send("purged").value();
    later.purge().value();
    later.send(std::string(20'000, 'x'), {.deliver_at = tomorrow, .priority = 7}).value();
    later.put_schedule("yearly", {.specification = "@yearly", .body = "tick"}).value();
    later.pause().value();
    const Queue spread =
        before.create_queue("spread", {.partitions = 2, .placement = QueuePlacement::spread}).value();
    for (const std::string& body : job_bodies(0, 6)) spread.send(body, {.group_id = body}).value();
    before.add_user("shop", {}).value();
    before.grant("shop", "fifo", Right::send).value();
    before.add_access_key("shop", {}).value();
    CHECK(salvage(rig.from, rig.to).error() == errc::data_dir_locked);
    before.close().value();
  }
  CHECK(salvage(rig.from, rig.from + "/inside").error() == errc::invalid_argument);
  CHECK(salvage(rig.temporary.inside("absent"), rig.to).error() == errc::data_dir_unsupported);
  CHECK_FALSE(std::filesystem::exists(rig.to));
  rig.run();
  CHECK(rig.summary.losses.empty());
  CHECK(rig.summary.queues.size() == 4);
  const Queue fifo = rig.node->open_queue("fifo").value();
  CHECK(fifo.options().value() == options);
  CHECK(rig.bodies("fifo") == SalvagedBodies{"twice", "twice"});
  CHECK(fifo.receive().value().empty());
  fifo.resume_group("g").value();
  CHECK(fifo.receive().value().at(0).attributes().at("key") == "1");
  const Queue later = rig.node->open_queue("later").value();
  CHECK((rig.bodies("later") == SalvagedBodies{std::string(20'000, 'x')}));
  CHECK(later.list().value().messages.at(0).priority == 7);
  CHECK(later.statistics().value().delayed == 1);
  CHECK(later.statistics().value().paused);
  CHECK(later.schedules().value().at(0).specification == "@yearly");
  CHECK(std::ranges::is_permutation(rig.bodies("spread"), job_bodies(0, 6)));
  const UserDescription user = rig.node->list_users().value().at(0);
  CHECK(user.rights.contains("fifo"));
  CHECK(user.access_keys.size() == 1);
  CHECK(salvage(rig.from, rig.to).error() == errc::invalid_argument);
}

TEST_CASE("salvage: it keeps the commits before the end of a truncated journal, and lists the others") {
  SalvageRig rig;
  rig.fill(10);
  rig.send_and_kill(10, 30);
  const std::string journal = rig.from + "/log/journal";
  std::filesystem::resize_file(journal, read_file(journal).find(job_body(20)));
  REQUIRE(Node::open({.data_dir = rig.from}).error() == errc::corrupt);
  rig.run();
  CHECK(rig.bodies() == job_bodies(2, 20));
  CHECK(rig.lists("are missing or damaged"));

  std::filesystem::remove(journal);
  rig.run();
  CHECK(rig.bodies() == job_bodies(0, 10));
  CHECK(rig.lists("are missing or damaged"));
}

TEST_CASE("salvage: it keeps the messages behind a corrupt commit, and ignores the deletes there") {
  const int damaged = GENERATE(2, 12);
  SalvageRig rig;
  rig.send_and_kill(0, 20);
  flip_bit_in(rig.from + "/log/journal", job_body(damaged));
  rig.run();
  CHECK(rig.bodies() == job_bodies(damaged < 5 ? 0 : 2, 20, damaged));
  CHECK(rig.lists("is missing or damaged"));
  CHECK(rig.lists("cannot be applied"));
}

TEST_CASE("salvage: a publish behind a corrupt commit reaches the subscribers that it had") {
  SalvageRig rig;
  {
    const std::string running = rig.temporary.inside("running");
    testkit::Simulation simulation;
    Node before = open_in_virtual_time(simulation, {.directory = running}).value();
    const Topic topic = before.declare_topic("orders").value();
    topic.subscribe("jobs").value();
    topic.subscribe("mail", {.subjects = {"paid."}}).value();
    for (int number = 0; number < 6; ++number) {
      if (number == 5) topic.subscribe("late").value();
      topic.publish(job_body(number), {.subject = number < 4 ? "paid.eu" : "new"}).value();
    }
    simulation.run_for(std::chrono::seconds(3));
    copy_as_killed(running, rig.from);
  }
  flip_bit_in(rig.from + "/log/journal", job_body(1));
  rig.run();
  CHECK(rig.lists("cannot be applied"));
  CHECK(rig.summary.queues.size() == 3);
  CHECK(rig.bodies("jobs") == job_bodies(0, 6, 1));
  CHECK(rig.bodies("mail") == job_bodies(0, 4, 1));
  CHECK(rig.bodies("late") == job_bodies(5, 6));
  CHECK(rig.node->describe_topic("orders").value().subscriptions.size() == 3);
}

TEST_CASE("salvage: a spread FIFO queue keeps content-based deduplication, and its equal bodies") {
  SalvageRig rig;
  const QueueOptions options{.type = QueueType::fifo,
                             .partitions = 2,
                             .poison = Poison::skip,
                             .deduplication_scope = DeduplicationScope::group,
                             .content_based_deduplication = true,
                             .placement = QueuePlacement::spread};
  Node before = Node::open({.data_dir = rig.from}).value();
  const Queue queue = before.create_queue("jobs", options).value();
  for (const char* id : {"1", "2"}) queue.send("twice", {.group_id = "g", .deduplication_id = id}).value();
  before.close().value();
  rig.run();
  CHECK(rig.summary.losses.empty());
  CHECK(rig.bodies() == SalvagedBodies{"twice", "twice"});
  CHECK(rig.node->describe_queue("jobs").value().options == options);
}

TEST_CASE("salvage: it needs only one of the two data files") {
  const std::string lost = GENERATE("/log/data.mdb", "/state/data.mdb");
  SalvageRig rig;
  rig.fill(10);
  rig.send_and_kill(10, 20);
  std::filesystem::remove(rig.from + lost);
  rig.run();
  CHECK(rig.lists("is missing"));
  if (lost == "/log/data.mdb") {
    CHECK(rig.bodies() == job_bodies(2, 20));
  } else {
    REQUIRE(rig.summary.queues.size() == 1);
    CHECK(rig.bodies(rig.summary.queues[0].name) == job_bodies(10, 20));
  }
}

TEST_CASE("salvage: it names a message whose body is corrupt") {
  SalvageRig rig;
  rig.fill(20, {.type = QueueType::fifo});
  flip_bit_in(rig.from + "/state/data.mdb", job_body(7));
  rig.run();
  CHECK(rig.bodies() == job_bodies(0, 20, 7));
  REQUIRE(rig.summary.losses.size() == 1);
  CHECK(rig.summary.losses[0].queue == "jobs");
  CHECK(rig.summary.losses[0].message == rig.ids[7]);
}

TEST_CASE("salvage: it takes a step of the clock from an entry that cannot be applied (S64)") {
  SalvageRig rig;
  const auto now = std::chrono::floor<Milliseconds>(std::chrono::system_clock::now());
  const std::string running = rig.temporary.inside("running");
  testkit::Simulation simulation;
  // The clock is corrected forward, or back.
  if (GENERATE(false, true)) simulation.clock()->jump_wall(now.time_since_epoch());
  Node before = open_in_virtual_time(simulation, {.directory = running}).value();
  const Queue queue = before.create_queue("jobs", {.retention = 48h}).value();
  queue.send(job_body(0)).value();
  simulation.clock()->jump_wall(now.time_since_epoch() - Milliseconds(simulation.clock()->wall().ms));
  queue.send(job_body(1), {.delay = 1h, .time_to_live = 1h}).value();
  simulation.run_for(3s);
  copy_as_killed(running, rig.from);
  flip_bit_in(rig.from + "/log/journal", job_body(0));
  rig.run();
  REQUIRE(rig.lists("cannot be applied"));
  const auto messages = rig.node->open_queue("jobs").value().list().value().messages;
  REQUIRE(messages.size() == 1);
  CHECK(std::chrono::abs(messages[0].due_at.value() - (now + 1h)) < 1min);
  CHECK(std::chrono::abs(messages[0].expires_at.value() - (now + 2h)) < 1min);
}

TEST_CASE("salvage: a lost page costs only the bodies on it") {
  const std::string table = GENERATE("1.messages", "1.payloads", "1.configs", "0.catalog_queues", "1.runs");
  CAPTURE(table);
  SalvageRig rig;
  rig.fill(300, {.type = QueueType::fifo});
  const int rows = zero_first_leaf(rig.from + "/state/data.mdb", table);
  rig.run();
  CHECK(std::ranges::is_permutation(rig.bodies(), job_bodies(table == "1.payloads" ? rows : 0, 300)));
  CHECK(rig.lists("state/data.mdb"));
  const auto named =
      std::ranges::count_if(rig.summary.losses, [](auto& loss) { return loss.message.has_value(); });
  if (table == "1.messages" || table == "1.payloads") CHECK(named == rows);
}

TEST_CASE("salvage: outdated options that form a cycle of dead-letter queues cost no message") {
  SalvageRig rig;
  const std::string shards = rig.from + "/shards";
  const std::string earlier = rig.temporary.inside("earlier");
  {
    Node before = Node::open({.data_dir = rig.from}).value();
    before.create_queue("b").value().send("of b").value();
    const QueueOptions options{
        .max_receives = 1, .dead_letter_queue = "b", .placement = QueuePlacement::spread};
    before.create_queue("a", options).value().send("of a").value();
    before.close().value();
  }
  std::filesystem::copy(shards, earlier, std::filesystem::copy_options::recursive);
  {
    Node before = Node::open({.data_dir = rig.from}).value();
    before.update_queue("a", {.dead_letter_queue = ""}).value();
    before.update_queue("b", {.max_receives = 1, .dead_letter_queue = "a"}).value();
    before.close().value();
  }
  std::filesystem::remove_all(shards);
  std::filesystem::rename(earlier, shards);
  zero_first_leaf(rig.from + "/state/data.mdb", "0.catalog_queues");
  rig.run();
  CHECK(rig.bodies("a") == SalvagedBodies{"of a"});
  CHECK(rig.bodies("b") == SalvagedBodies{"of b"});
  CHECK(rig.lists("its options could not be saved"));
}

TEST_CASE("salvage: after random damage it invents nothing, and lists a loss if a message is missing") {
  SalvageRig rig;
  rig.fill(100);
  rig.send_and_kill(100, 110);
  const SalvagedBodies all = job_bodies(0, 110);
  for (unsigned seed = 0; seed < 8; ++seed) {
    CAPTURE(seed);
    std::mt19937 random(seed);
    const std::string path = rig.from + (seed % 4 == 0   ? "/log/journal"
                                         : seed % 4 == 1 ? "/log/data.mdb"
                                                         : "/state/data.mdb");
    const std::string intact = read_file(path);
    std::string bytes = intact;
    for (int count = 0; count < 6;) {
      char& byte = bytes[random() % bytes.size()];
      if (byte != 0) byte = static_cast<char>(byte ^ (1 << (count++ + seed) % 8));
    }
    write_file(path, bytes);
    rig.run();
    SalvagedBodies saved;
    for (const SalvagedQueue& queue : rig.summary.queues)
      std::ranges::copy(rig.bodies(queue.name), std::back_inserter(saved));
    CHECK(std::ranges::all_of(saved,
                              [&](const std::string& body) { return std::ranges::count(all, body) == 1; }));
    if (rig.summary.losses.empty()) CHECK(saved == job_bodies(2, 110));
    write_file(path, intact);
  }
}

}  // namespace peerq::test
