#include "remote/server/peer_admission.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "call/automatic_replacement.hpp"

namespace peerq::remote {

namespace {

/// The time limit for an admission. It must be shorter than the 2 s that the joining peer waits for its
/// answer.
constexpr auto admission_max = std::chrono::milliseconds(1'500);

/// Runs the catalog commands that admit one joining peer. The main command is the *claim*, which records the
/// peer's id for its address. The catalog checks the claim, so that no peer can take the place of another.
/// Every command is safe to repeat, even by several members at once.
class PeerAdmission final : public std::enable_shared_from_this<PeerAdmission> {
 public:
  PeerAdmission(std::shared_ptr<ServerChannel> channel, JoinRequest request)
      : channel_(std::move(channel)), request_(std::move(request)) {}

  void start() { claim(request_.is_automatic ? &PeerAdmission::on_first_claim : &PeerAdmission::finish); }

 private:
  using Step = void (PeerAdmission::*)(const Error&);

  void claim(Step next) { submit({.verb = engine::MemberVerb::claim, .peer = request_.peer}, next); }

  void add() {
    submit({.verb = engine::MemberVerb::add, .votes = false, .holds_shards = true, .is_reserve = true},
           &PeerAdmission::on_address_added);
  }

  void on_first_claim(const Error& error) {
    if (error != errc::peer_rejected || request_.predecessor == request_.peer) return finish(error);
    if (request_.predecessor == PeerId()) return add();
    if (channel_->config().peers->known().is_connected(request_.predecessor)) {
      return finish(
          {errc::peer_rejected, fmt::format("a new peer asks to join at {}, where peer {} is still running",
                                            request_.address, request_.predecessor.value)});
    }
    submit(node::automatic_replacement_of(request_.predecessor), &PeerAdmission::on_replaced);
  }

  /// Handles the result of replacing the predecessor, which is the earlier member at the joining peer's
  /// address. `invalid_argument` means that the predecessor has already been removed, so the joining peer is
  /// simply added.
  void on_replaced(const Error& error) {
    if (error == errc::invalid_argument) {
      add();
    } else {
      on_address_added(error);
    }
  }

  void on_address_added(const Error& error) {
    if (error == errc::ok) {
      claim(&PeerAdmission::finish);
    } else {
      finish(error);
    }
  }

  void finish(const Error& error) {
    if (error != errc::ok)
      return channel_->refuse(error, request_.is_automatic ? RefusalKind::transient : RefusalKind::fault);
    const ServerConfig& server = channel_->config();
    // Send all known peers, not only the committed members. This member may itself have just joined, and then
    // knows the other members only from their reports.
    channel_->send(port::BootstrapStatus{.peer = server.peer,
                                         .identity = server.joining->identity,
                                         .members = server.peers->known().all(),
                                         .entry_version = server.joining->record->cluster_version()});
  }

  void submit(engine::ChangeMembers change, Step next) {
    change.address = request_.address;
    auto request = node::make_command(change);
    request->shard = catalog_shard;
    request->deadline = deadline_;
    request->inline_done = true;
    request->on_done = [self = shared_from_this(), next](node::Request& ended) {
      ((*self).*next)(ended.error);
    };
    channel_->service().submit(std::move(request));
  }

  const std::shared_ptr<ServerChannel> channel_;
  const JoinRequest request_;
  const SteadyTime deadline_ = channel_->now() + admission_max;
};

}  // namespace

void admit_peer(std::shared_ptr<ServerChannel> channel, JoinRequest request) {
  std::make_shared<PeerAdmission>(std::move(channel), std::move(request))->start();
}

}  // namespace peerq::remote
