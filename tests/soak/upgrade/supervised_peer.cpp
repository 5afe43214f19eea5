#include "supervised_peer.hpp"

#include <chrono>
#include <csignal>
#include <fstream>
#include <thread>
#include <utility>

#include "support/net/child.hpp"

namespace peerq::upgrade {

namespace {

bool ends_with_known_abort(const std::string& log) {
  std::string last;
  std::ifstream file(log);
  for (std::string line; std::getline(file, line);) last = line;
  return last.starts_with("peerq: assertion failed: payload.cold == nullptr");
}

}  // namespace

SupervisedPeer::SupervisedPeer(const std::string& directory, const std::string& name,
                               std::vector<std::string> command, std::atomic<std::uint64_t>* known_aborts) {
  supervisor_ = std::async(std::launch::async, [=, this, command = std::move(command)] {
    while (wanted_ == Wanted::running) {
      test::Child child(directory, name, command);
      for (bool is_signalled = false; !child.ended();) {
        if (wanted_ == Wanted::killed) return;
        if (wanted_ == Wanted::stopped && !std::exchange(is_signalled, true)) child.signal(SIGTERM);
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
      }
      if (known_aborts == nullptr || !ends_with_known_abort(child.log())) {
        static_cast<void>(child.finish());
        return;
      }
      ++*known_aborts;
    }
  });
}

SupervisedPeer::~SupervisedPeer() { wanted_ = Wanted::killed; }

void SupervisedPeer::stop() {
  wanted_ = Wanted::stopped;
  supervisor_.get();
}

}  // namespace peerq::upgrade
