#pragma once
// Servers and clients of two versions, as processes that share a working directory.

#include <chrono>
#include <string>
#include <vector>

#include "peerq/client.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/net/child.hpp"

namespace peerq::upgrade {

/// The programs of one version.
struct Version {
  std::string name;
  std::string tool;
  /// tests/release/compatibility/program.
  std::string client;
};

inline constexpr const char* last_release = "e813f416";

/// The programs that tests/release/compatibility/build_release.sh has built below `directory`.
Version released_version(const std::string& directory, const std::string& commit);
Version current_version();

using namespace std::chrono_literals;
using test::Child;
using test::wait_until;

/// A new directory with the keys and certificates that servers and clients need.
class Stage {
 public:
  explicit Stage(std::string directory);

  const std::string& directory() const noexcept { return directory_; }
  /// `peerq serve` on the data directory `name`. It also listens at `local_address(name)`.
  std::vector<std::string> serve_command(const Version& version, const std::string& name,
                                         const std::string& address) const;
  /// The same for a peer at a `tls://` address, with `member` as its `--peer`. Issues its certificate.
  std::vector<std::string> tls_peer_command(const Version& version, const std::string& name,
                                            const std::string& address, const std::string& member) const;
  std::string local_address(const std::string& name) const;
  /// Waits for the server, and adds the user that clients log in as.
  void add_admin(const std::string& name) const;
  Result<Client> connect_as_admin(const std::vector<std::string>& addresses) const;

 private:
  const std::string directory_;
  const test::Authority authority_;
  std::string admin_key_;
};

/// Throws unless the call has failed as expected.
void expect_error(const char* call, const Error& error, errc expected);
/// Runs a command of the tool, which must exit with 1 and report this error.
void expect_refusal(const Stage& stage, const std::string& name, std::vector<std::string> words, errc error);

/// The pause of a wait whose condition calls a server or starts a process.
inline constexpr std::chrono::milliseconds costly_pause{50};

}  // namespace peerq::upgrade
