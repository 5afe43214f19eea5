// Salvaging a state whose rows are intact, but can no longer be reached through its index pages.

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "harness/storage/data_file_pages.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// A closed directory whose free pages still hold `deleted` messages.
struct LostIndexRig {
  LostIndexRig(std::uint32_t deleted, Durability durability) {
    std::vector<Message> messages;
    for (std::uint32_t number = 0; number < 200; ++number) {
      // The parts of the largest body fill whole leaves.
      const std::string body = std::to_string(number) + std::string(number == 150 ? 1'000'000 : 200, '.');
      messages.push_back({body, {.group_id = "group"}});
      if (number >= deleted) expected.push_back(body);
    }
    Node node = Node::open({.data_dir = from}).value();
    node.create_queue("jobs", {.durability = durability, .max_message_size = 1 << 20})
        .value()
        .send_all(messages)
        .value();
    node.close().value();
    if (deleted == 0) return;
    node = Node::open({.data_dir = from}).value();
    const Queue queue = node.open_queue("jobs").value();
    REQUIRE(queue.receive_and_delete({.max_messages = deleted}).value().size() == deleted);
    node.close().value();
  }

  void check_without(const std::vector<std::uint64_t>& pages) const {
    CAPTURE(pages);
    const std::uint64_t page_size = DataFilePages(state).meta.page_size;
    const std::string intact = read_file(state);
    std::string damaged = intact;
    for (const std::uint64_t page : pages) damaged.replace(page * page_size, page_size, page_size, '\0');
    write_file(state, damaged);
    const std::string to = temporary.inside("to");
    std::filesystem::remove_all(to);
    CHECK_FALSE(salvage(from, to).value().losses.empty());
    write_file(state, intact);
    Node node = Node::open({.data_dir = to}).value();
    const ListPage page =
        node.open_queue("jobs").value().list({.max_messages = 1'000, .with_body = true}).value();
    std::vector<std::string> saved;
    for (const MessageSummary& message : page.messages) {
      if (message.group_id == "group") saved.push_back(message.body);
    }
    CHECK(saved.size() == expected.size());
    CHECK((saved == expected));
  }

  TemporaryDirectory temporary;
  std::string from = temporary.inside("from");
  std::string state = from + "/state/data.mdb";
  std::vector<std::string> expected;
};

}  // namespace

TEST_CASE("salvage: a lost index page costs no message, and brings no deleted one back") {
  const LostIndexRig rig(40, Durability::sync);
  const DataFilePages pages(rig.state);
  for (const auto& tree : {pages.trees.at("1.payloads"), pages.trees.at("1.messages"), pages.meta.main}) {
    REQUIRE(tree.depth > 1);
    rig.check_without({tree.root});
  }
  for (const std::uint64_t leaf : pages.leaves(pages.meta.main)) rig.check_without({leaf});
}

TEST_CASE("salvage: it needs neither the meta pages nor the free lists") {
  const LostIndexRig rig(0, Durability::interval);  // its checkpoint is the last commit of a close
  const DataFilePages pages(rig.state);
  rig.check_without({0});
  rig.check_without({1});
  rig.check_without({0, 1});
  rig.check_without({pages.meta.free.root, pages.trees.at("2.payloads").root});
}

}  // namespace peerq::test
