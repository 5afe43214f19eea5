#pragma once
// A peer process under a supervisor, as systemd would run it.
//
// The first release aborts when a receive is cancelled whose message bodies are only on disk, which a peer
// that stops or a change of leader can cause. The supervisor restarts a peer of that release after that one
// assertion. Any other end of a process is an error.

#include <atomic>
#include <cstdint>
#include <future>
#include <string>
#include <vector>

namespace peerq::upgrade {

class SupervisedPeer {
 public:
  /// `known_aborts` counts the restarts. Null: the peer is of a later version, and is never restarted.
  SupervisedPeer(const std::string& directory, const std::string& name, std::vector<std::string> command,
                 std::atomic<std::uint64_t>* known_aborts);
  SupervisedPeer(const SupervisedPeer&) = delete;
  SupervisedPeer& operator=(const SupervisedPeer&) = delete;
  /// Kills the process.
  ~SupervisedPeer();

  /// Sends SIGTERM and waits. Throws unless the process has ended well.
  void stop();

 private:
  enum class Wanted : std::uint8_t { running, stopped, killed };

  std::atomic<Wanted> wanted_{Wanted::running};
  std::future<void> supervisor_;
};

}  // namespace peerq::upgrade
