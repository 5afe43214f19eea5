#include "harness/model/machine_system.hpp"

#include <cstdio>
#include <stdexcept>
#include <utility>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/state/lmdb_state.hpp"
#include "harness/model/merge_checking_store.hpp"
#include "harness/storage/memory_state.hpp"
#include "harness/storage/streamed_state.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::model {

namespace {

template <class T>
// NOLINTNEXTLINE(performance-unnecessary-value-param): the value is moved, if there is one
T need(Result<T> result, const char* what) {
  if (!result) throw std::runtime_error(std::string(what) + ": " + result.error().text());
  if constexpr (!std::is_void_v<T>) return std::move(result).value();
}

class MemoryHome final : public StateHome {
 public:
  storage::StagingStateStore& store() override { return state_.store(); }
  void reopen() override {}
  void swap_sets() override { state_.store().swap_sets(data_shard); }

 private:
  test::MemoryState state_;
};

class LmdbHome final : public StateHome {
 public:
  LmdbHome() { open(); }
  storage::StagingStateStore& store() override { return *state_; }
  void reopen() override {
    state_.reset();
    open();
  }
  void swap_sets() override {
    state_->swap_sets(data_shard);
    in_use_[data_shard.value] = storage::other_set(in_use_[data_shard.value]);
  }

 private:
  void open() {
    storage::DiskSpace::Options options;
    options.state_reserve = 1 << 20;
    space_ = std::make_unique<storage::DiskSpace>(options, file_system_);
    storage::LmdbEnvironment::Options environment;
    environment.folder = scratch_.path();
    environment.map_size = std::uint64_t{1} << 28;
    environment.tables_max = storage::StateTables::tables_max;
    state_ = need(storage::LmdbState::open(environment, 0, *space_, in_use_), "open");
    space_->attach(storage::DataFile::log, ::fileno(log_.get()), [] {});
  }

  struct Closer {
    void operator()(std::FILE* file) const noexcept { std::fclose(file); }
  };

  test::TemporaryDirectory scratch_;
  /// Nothing is logged, but a snapshot is only accepted if the log has space too.
  std::unique_ptr<std::FILE, Closer> log_{std::fopen((scratch_.path() + "/log").c_str(), "w+")};
  storage::SystemFileSystem file_system_;
  std::unique_ptr<storage::DiskSpace> space_;
  std::unique_ptr<storage::LmdbState> state_;
  storage::SetsInUse in_use_{};
};

/// The disk mostly seems almost full, so that merges of sorted runs stay unfinished over several checkpoints.
/// Even a few deletes count as scattered, so that their rows are marked as erased.
std::unique_ptr<storage::DeltaBudget> make_budget() {
  return std::make_unique<storage::DeltaBudget>(
      storage::DeltaLimits{.scattered_segments = 1},
      [calls = 0]() mutable { return ++calls % 3 == 0 ? std::uint64_t{1} << 30 : std::uint64_t{400}; });
}

}  // namespace

std::unique_ptr<StateHome> make_memory_home() { return std::make_unique<MemoryHome>(); }
std::unique_ptr<StateHome> make_lmdb_home() { return std::make_unique<LmdbHome>(); }

MachineSystem::MachineSystem(std::unique_ptr<StateHome> home, std::shared_ptr<const port::Codec> codec)
    : home_(std::move(home)),
      codec_(std::move(codec)),
      decoder_(codec_->make_decoder()),
      budget_(make_budget()) {
  open();
}

void MachineSystem::open() {
  if (home_ == nullptr) {
    machine_ = storage::make_memory_queue_machine();
    return;
  }
  checked_store_ = std::make_unique<MergeCheckingStore>(home_->store());
  machine_ = need(storage::make_queue_machine(data_shard, *checked_store_, *budget_), "machine");
}

SharedBytes MachineSystem::message(std::string_view body) {
  port::MessageParts parts;
  parts.body = as_bytes(body);
  return codec_->make_message(parts);
}

engine::Effects MachineSystem::apply(const engine::EntryHeader& header,
                                     std::span<const engine::Command> commands) {
  last_ = next(last_);
  SharedBytes bytes = codec_->encode_entry(header, commands);
  if (home_ != nullptr) log_.emplace(last_, bytes);
  return apply_bytes(last_, bytes);
}

engine::Effects MachineSystem::apply_bytes(LogIndex index, const SharedBytes& bytes) {
  const engine::EntryView entry = need(decoder_->decode(bytes), "decode");
  engine::Effects effects;
  need(machine_->apply(index, Term(1), entry, effects), "apply");
  return effects;
}

std::vector<QueueId> MachineSystem::queues() {
  std::vector<QueueId> ids;
  for (const auto& [id, version] : machine_->queues()) ids.push_back(id);
  return ids;
}

bool MachineSystem::checkpoint() {
  if (home_ == nullptr) return false;
  if (step_ == Step::freeze) {
    if (machine_->freeze(last_)) step_ = Step::write;
    return false;
  }
  if (step_ == Step::write) {
    need(machine_->write_checkpoint(), "write");
    step_ = Step::finish;
    return false;
  }
  const auto done = need(machine_->finish_checkpoint(), "finish");
  log_.erase(log_.begin(), log_.upper_bound(done.index));
  step_ = Step::freeze;
  return true;
}

bool MachineSystem::restart() {
  if (home_ == nullptr) return false;
  machine_.reset();
  home_->reopen();
  step_ = Step::freeze;
  open();
  replay();
  return true;
}

bool MachineSystem::restore(std::size_t chunk_bytes) {
  if (home_ == nullptr) return false;
  auto stream = machine_->stream(chunk_bytes);
  storage::StagingStateStore& store = home_->store();
  while (store.has_staging_rows(data_shard)) need(store.collect_staging(data_shard), "strip");
  need(test::receive_state(*stream, data_shard, store), "receive");
  stream.reset();
  machine_.reset();
  home_->swap_sets();
  step_ = Step::freeze;
  open();
  replay();
  return true;
}

void MachineSystem::replay() {
  for (auto at = log_.upper_bound(machine_->applied()); at != log_.end(); ++at)
    apply_bytes(at->first, at->second);
  if (machine_->applied() != last_)
    throw std::runtime_error("the state and its log do not reach the last entry");
}

}  // namespace peerq::model
