#include "repair/leader_stores.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>
#include <utility>

#include "api/deadline.hpp"
#include "call/retries.hpp"
#include "node/cluster/shard_recovery.hpp"

namespace peerq::detail {

namespace {

using port::BackupStep;

/// Well below the silence after which a leader drops a backup.
constexpr auto leader_poll_interval = std::chrono::seconds(5);
constexpr auto leader_retry_pause = std::chrono::milliseconds(50);

class LeaderStore final : public port::PinnedStore {
 public:
  /// The root's store.
  LeaderStore(NodeState& service, std::uint64_t ticket) : service_(service), ticket_(ticket) {}
  /// A spread shard's store, which must not be used once `root` is destroyed.
  LeaderStore(LeaderStore& root, ShardId shard)
      : service_(root.service_), root_(&root), shard_(shard), ticket_(root.ticket_) {}
  LeaderStore(const LeaderStore&) = delete;
  LeaderStore& operator=(const LeaderStore&) = delete;
  /// Does not wait: a leader that misses this drops the backup by itself.
  ~LeaderStore() override {
    try {
      auto request = request_for({.step = BackupStep::end});
      request->on_done = [](node::Request&) {};
      service_.submit(std::move(request), leader_poll_interval, RunOn::any_thread);
    } catch (const std::bad_alloc&) {
      // As if the request were lost.
    }
  }

  ShardId shard() const noexcept { return shard_; }

  /// Returns the spread shards that the leader knows.
  Result<std::vector<ShardId>> pause() {
    auto answer = call({.step = BackupStep::pause});
    if (!answer) return std::move(answer).error();
    paused_at_ns_ = answer->paused_at_ns;
    return std::move(answer->shards);
  }

  Result<void> pin() {
    const auto answer = call({.step = BackupStep::pin});
    if (answer) files_ = answer->files;
    return answer ? Result<void>() : answer.error();
  }

  Result<void> resume() {
    const auto answer = call({.step = BackupStep::resume});
    if (!answer) return answer.error();
    if (answer->paused_at_ns == paused_at_ns_) return {};
    return named({errc::in_use, "its leader has changed"});
  }

  const port::PinnedFiles& files() const noexcept override { return files_; }

  Result<SharedBytes> read(port::StoreFile file, std::uint64_t offset) override {
    auto answer = call({.step = BackupStep::read, .file = file, .offset = offset});
    if (!answer) return std::move(answer).error();
    if (answer->block.size() != std::min<std::uint64_t>(block_size, files_.size(file) - offset))
      return named({errc::frame_invalid, "a block has the wrong size"});
    return std::move(answer->block);
  }

  /// The next call reports what makes this one fail.
  void release_log() override { (void)call({.step = BackupStep::release_log}); }

  Result<void> poll() override {
    if (now() < polled_at_ + leader_poll_interval) return {};
    polled_at_ = now();
    const auto answer = call({.step = BackupStep::poll});
    return answer ? Result<void>() : answer.error();
  }

 private:
  SteadyTime now() const { return service_.core().clock().steady(); }

  Error named(Error error) const {
    if (shard_ != ShardId() && !error.detail.empty())
      error.detail = fmt::format("shard {}: {}", shard_.value, error.detail);
    return error;
  }

  std::shared_ptr<node::QueryOf<node::RunBackupStep>> request_for(port::BackupAsk ask) const {
    ask.shard = shard_;
    ask.ticket = ticket_;
    auto request = node::make_query(node::RunBackupStep{ask});
    request->shard = data_shard;
    return request;
  }

  /// For the root: fails with `in_use` if the shard has been retired. Repeating a pause changes nothing,
  /// unless another leader gets it.
  Result<void> check_listed(ShardId shard) {
    const auto answer = call({.step = BackupStep::pause});
    if (!answer) return answer.error();
    if (answer->paused_at_ns != paused_at_ns_) return Error(errc::in_use, "its leader has changed");
    if (std::ranges::contains(answer->shards, shard)) return {};
    return Error(errc::in_use, fmt::format("shard {} was retired", shard.value));
  }

  /// A peer answers `no_quorum` at once for a shard that it does not know, which may be new or retired.
  Result<port::BackupAnswer> call(const port::BackupAsk& ask) {
    const SteadyTime until = deadline_after(now(), service_.call_timeout());
    for (;; std::this_thread::sleep_for(leader_retry_pause)) {
      const auto request = request_for(ask);
      service_.call(request, service_.call_timeout());
      if (request->error == errc::ok) return std::move(request->result);
      if (request->is_shard_down) return request->error;
      if (!node::is_unanswered(request->error)) return named(request->error);
      if (auto listed = root_ != nullptr ? root_->check_listed(shard_) : Result<void>(); !listed)
        return std::move(listed).error();
      if (now() < until) continue;
      const std::string advice = root_ != nullptr ? "; " + node::recovery_advice(shard_) : "";
      return named({request->error == errc::no_quorum ? errc::no_quorum : errc::timeout,
                    "no leader has answered the backup in time" + advice});
    }
  }

  NodeState& service_;
  /// Null in the root's store.
  LeaderStore* const root_ = nullptr;
  const ShardId shard_ = {};
  const std::uint64_t ticket_;
  std::int64_t paused_at_ns_ = 0;
  port::PinnedFiles files_;
  SteadyTime polled_at_ = now();
};

}  // namespace

/// The root is pinned last, so that its catalog knows every queue of the other shards.
Result<std::vector<storage::PinnedShard>> pin_at_leaders(NodeState& service) {
  const std::uint64_t ticket = service.new_session_id().value;
  auto root = std::make_unique<LeaderStore>(service, ticket);
  const auto shards = root->pause();
  if (!shards) return shards.error();
  std::vector<std::unique_ptr<LeaderStore>> stores;
  for (const ShardId shard : *shards) {
    stores.push_back(std::make_unique<LeaderStore>(*root, shard));
    if (auto paused = stores.back()->pause(); !paused) return std::move(paused).error();
  }
  stores.push_back(std::move(root));
  for (const auto step : {&LeaderStore::pin, &LeaderStore::resume}) {
    for (const auto& store : stores) {
      if (auto done = (*store.*step)(); !done) return std::move(done).error();
    }
  }
  std::vector<storage::PinnedShard> pinned;
  for (auto& store : stores) pinned.push_back({store->shard(), std::move(store)});
  return pinned;
}

}  // namespace peerq::detail
