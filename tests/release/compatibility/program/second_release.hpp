#pragma once
// The golden files of the second release, which add spread queues, access keys, the journal, a backup and an
// export. The first release lacks the API for them, so build_release.sh leaves these two files out there.

#include <functional>
#include <peerq/peerq.hpp>
#include <string>
#include <vector>

#include "directories.hpp"

namespace compatibility {

/// A release from the second on, and what its golden files hold besides the content of the second.
struct Release {
  std::string name;
  ConfigurePeer configure_peer = {};
  /// These two are called for each half of the content, with its prefix.
  std::function<void(peerq::Node&, const std::string&)> add_content = {};
  std::function<void(peerq::Node&, const std::string&)> print_content = {};
  /// Prints what an export keeps of that content.
  std::function<void(peerq::Node&, const std::string&)> print_imported = {};
  /// The last peer of the cluster is closed, so its checkpoint has the state digest that the release
  /// computed. The version that opens the cluster must reach the same digest by replaying the logs of the
  /// other two.
  bool closes_last_peer = false;
};

/// Runs `write-NAME node|cluster` or `read-NAME node|cluster|backup|export` in the current directory.
/// Returns false for other words, and throws on failure.
bool run_release(const Release& release, const std::vector<std::string>& words);

}  // namespace compatibility
