#include "removed_files.hpp"

#include <filesystem>
#include <vector>

#include "harness/crash/process.hpp"
#include "support/random.hpp"

namespace peerq::progress {

namespace {

/// Runs in another process, because closing a copied `lock.mdb` would release the node's locks on it.
void disturb_and_open(Ledger& ledger, const std::string& directory, const char* name, bool is_replaced) {
  const std::string path = directory + '/' + name;
  if (is_replaced && std::filesystem::exists(path)) {
    std::filesystem::copy(path, path + ".copy");
    std::filesystem::rename(path + ".copy", path);
  } else {
    std::filesystem::remove(path);
  }
  const auto second = Node::open({.data_dir = directory});
  if (second.error() == errc::data_dir_locked) return;
  ledger.violate("a second open after {} was {}: {}", name, is_replaced ? "replaced" : "removed",
                 name_of(second.error().code));
}

}  // namespace

void remove_live_files(CheckedNode& node, const std::string& directory, std::uint64_t seed) {
  test::Random random(seed);
  Ledger& ledger = node.ledger();
  const auto queue = node.find(QueueKind::work);
  for (const char* name : {"log/lock.mdb", "state/lock.mdb", "LOCK", "RESERVE", "FORMAT"}) {
    if (random.chance(1, 2)) continue;
    const bool is_replaced = random.chance(1, 2);
    node.begin("the second open");
    const crash::Ended ended = crash::wait_for(crash::start_fork([&] {
      disturb_and_open(ledger, directory, name, is_replaced);
      return 0;
    }));
    if (!ended.clean()) ledger.violate("the second process ended: {}", ended.text());
    if (!ledger.violation().empty()) return;
    if (!queue || ledger.is_full()) continue;
    const std::string body = ledger.add(QueueKind::work, 100);
    node.send(*queue, std::vector<Message>{{.body = body}});
  }
}

}  // namespace peerq::progress
