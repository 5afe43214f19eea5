// Blocks that the system cannot read. btrfs gives an I/O error for a block that does not match its checksum.

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "harness/storage/data_file_pages.hpp"
#include "harness/storage/whole_file.hpp"
#include "os/descriptors.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// A closed directory on btrfs. Its queue `jobs` has small messages, and `files` a large one between two
/// others.
class FailingDisk {
 public:
  static constexpr std::size_t block_size = 4096;
  static constexpr std::size_t jobs = 100;

  FailingDisk() {
    const std::string command = fmt::format(
        "cd '{}' && mkdir disk && truncate -s 64M image && mkfs.btrfs -q --mixed image >/dev/null "
        "&& mount -o loop image disk",
        temporary.path());
    REQUIRE(std::system(command.c_str()) == 0);  // NOLINT(cert-env33-c,concurrency-mt-unsafe)
    Node node = Node::open({.data_dir = data}).value();
    const std::vector<Message> messages(jobs, Message{std::string(800, 'j')});
    sent = node.create_queue("jobs").value().send_all(messages).value();
    const Queue files = node.create_queue("files").value();
    files.send("first").value();
    large_id = files.send(std::string(6'000, 'f') + "the large body" + std::string(6'000, 'f')).value().id;
    files.send("last").value();
    node.close().value();
  }
  FailingDisk(const FailingDisk&) = delete;
  FailingDisk& operator=(const FailingDisk&) = delete;
  ~FailingDisk() { ::umount2(temporary.inside("disk").c_str(), MNT_DETACH); }

  /// Changes the block below the file system, and evicts the file from memory.
  void break_block(const std::string& path, std::uint64_t number) const {
    const storage::Descriptor file(os::open_file(path, O_RDONLY));
    REQUIRE(::syncfs(file.number()) == 0);
    const std::string contents = read_file(path).substr(number * block_size, block_size);
    const storage::Descriptor image(os::open_file(temporary.inside("image"), O_RDWR));
    std::string block(block_size, '\0');
    for (off_t at = 0; ::pread(image.number(), block.data(), block_size, at) > 0; at += block_size) {
      if (block == contents) REQUIRE(::pwrite(image.number(), "broken", 6, at) == 6);
    }
    unmap_pages(path);
    REQUIRE(::posix_fadvise(file.number(), 0, 0, POSIX_FADV_DONTNEED) == 0);
    REQUIRE(::pread(file.number(), block.data(), block_size, static_cast<off_t>(number * block_size)) < 0);
  }

  std::uint64_t leaf_of_jobs() const {
    const DataFilePages pages(state);
    return pages.leaves(pages.trees.at("1.payloads")).at(10);
  }

  /// How many of the jobs give `corrupt`. All others must be readable.
  std::size_t corrupt_jobs(Node& node) const {
    const Queue queue = node.open_queue("jobs").value();
    std::size_t count = 0;
    for (const Sent& one : sent) {
      const auto found = queue.get(one.id);
      if (found) continue;
      CHECK(found.error() == errc::corrupt);
      ++count;
    }
    return count;
  }

  std::uint64_t salvaged_messages() const {
    const SalvageSummary summary = salvage(data, temporary.inside("saved")).value();
    CHECK_FALSE(summary.losses.empty());
    std::uint64_t count = 0;
    for (const SalvagedQueue& queue : summary.queues) count += queue.messages;
    return count;
  }

  TemporaryDirectory temporary;
  std::string data = temporary.inside("disk/data");
  std::string state = data + "/state/data.mdb";
  std::vector<Sent> sent;
  MessageId large_id;

 private:
  /// Does to this process's maps of the file what a shortage of memory would.
  static void unmap_pages(const std::string& path) {
    std::ifstream maps("/proc/self/maps");
    for (std::string line; std::getline(maps, line);) {
      if (!line.ends_with(path)) continue;
      void* begin = nullptr;
      void* end = nullptr;
      char dash = 0;
      std::istringstream(line) >> begin >> dash >> end;
      const auto size = static_cast<std::size_t>(static_cast<char*>(end) - static_cast<char*>(begin));
      REQUIRE(::madvise(begin, size, MADV_DONTNEED) == 0);
    }
  }
};

}  // namespace

TEST_CASE("unreadable block: the bodies near it are corrupt, and the rest is served (S55)", "[loop_device]") {
  const FailingDisk disk;
  disk.break_block(disk.state, disk.leaf_of_jobs());
  Node node = Node::open({.data_dir = disk.data}).value();
  CHECK(disk.corrupt_jobs(node) == 12);  // four on the page, and on each of its neighbours
  CHECK(node.backup(disk.temporary.inside("copy")).error() == errc::corrupt);
  CHECK(node.open_queue("files").value().receive({.max_messages = 3}).value().size() == 3);
  node.close().value();
  CHECK(backup(disk.data, disk.temporary.inside("copy")).error() == errc::corrupt);
  CHECK(disk.salvaged_messages() == FailingDisk::jobs + 3 - 4);
}

TEST_CASE("unreadable block: in a large body it costs only that message (S55)", "[loop_device]") {
  const FailingDisk disk;
  disk.break_block(disk.state, read_file(disk.state).find("the large body") / FailingDisk::block_size);
  CHECK(disk.salvaged_messages() == FailingDisk::jobs + 2);
  Node node = Node::open({.data_dir = disk.data}).value();
  const Queue files = node.open_queue("files").value();
  CHECK(files.receive({.max_messages = 3}).error() == errc::corrupt);
  const auto rest = files.receive({.max_messages = 3}).value();
  CHECK(rest.size() == 2);
  CHECK(files.erase(rest));
  CHECK(disk.corrupt_jobs(node) == 0);
  CHECK(node.close());
}

TEST_CASE("unreadable block: its messages can be cancelled and purged (S55)", "[loop_device]") {
  const FailingDisk disk;
  const std::uint64_t large_block = read_file(disk.state).find("the large body") / FailingDisk::block_size;
  const bool is_large = GENERATE(false, true);
  CAPTURE(is_large);
  disk.break_block(disk.state, is_large ? large_block : disk.leaf_of_jobs());
  Node node = Node::open({.data_dir = disk.data}).value();
  CHECK(node.open_queue("jobs").value().cancel(disk.sent.at(41).id));
  const Queue files = node.open_queue("files").value();
  CHECK(files.cancel(disk.large_id));
  REQUIRE(node.close());
  node = Node::open({.data_dir = disk.data}).value();
  CHECK(node.open_queue("files").value().receive_and_delete({.max_messages = 3}).value().size() == 2);
  const Queue jobs = node.open_queue("jobs").value();
  CHECK(jobs.statistics().value().ready == FailingDisk::jobs - 1);
  CHECK(jobs.purge());
  CHECK(jobs.send("new"));
  REQUIRE(node.close());
  CHECK(salvage(disk.data, disk.temporary.inside("saved")));
  node = Node::open({.data_dir = disk.temporary.inside("saved")}).value();
  CHECK(node.open_queue("jobs").value().statistics().value().ready == 1);
  CHECK(node.open_queue("files").value().statistics().value().ready == 0);
}

TEST_CASE("unreadable block: a backup reports it as corrupt in any file", "[loop_device]") {
  const std::string place = GENERATE("tables", "free lists", "journal");
  CAPTURE(place);
  const FailingDisk disk;
  Node node = Node::open({.data_dir = disk.data}).value();
  if (place == "journal") {
    node.open_queue("jobs").value().send("in the journal").value();
    const std::string journal = disk.data + "/log/journal";
    disk.break_block(journal, read_file(journal).find("in the journal") / FailingDisk::block_size);
  } else {
    const storage::PageMeta meta = DataFilePages(disk.state).meta;
    disk.break_block(disk.state, place == "tables" ? meta.main.root : meta.free.root);
  }
  const Error error = node.backup(disk.temporary.inside("copy")).error();
  INFO(error.text());
  CHECK(error == errc::corrupt);
}

TEST_CASE("unreadable block: a page that a running node has read before gives an error", "[loop_device]") {
  const FailingDisk disk;
  Node node = Node::open({.data_dir = disk.data}).value();
  REQUIRE(disk.corrupt_jobs(node) == 0);
  disk.break_block(disk.state, disk.leaf_of_jobs());
  std::this_thread::sleep_for(std::chrono::seconds(1));  // for so long a page is assumed to stay in memory
  CHECK(disk.corrupt_jobs(node) == 12);
}

TEST_CASE("unreadable block: a directory that needs it to open can be salvaged", "[loop_device]") {
  const std::string place = GENERATE("meta", "tables", "free lists", "log");
  CAPTURE(place);
  const FailingDisk disk;
  const std::string path = place == "log" ? disk.data + "/log/data.mdb" : disk.state;
  const storage::PageMeta meta = DataFilePages(path).meta;
  const std::map<std::string, std::uint64_t> pages{
      {"meta", 0}, {"tables", meta.main.root}, {"free lists", meta.free.root}, {"log", meta.main.root}};
  disk.break_block(path, pages.at(place));
  CHECK(Node::open({.data_dir = disk.data}).error() == errc::corrupt);
  CHECK(backup(disk.data, disk.temporary.inside("copy")).error() == errc::corrupt);
  CHECK(disk.salvaged_messages() == FailingDisk::jobs + 3);
}

}  // namespace peerq::test
