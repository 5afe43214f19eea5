#include "node/loop/disk/backup_source.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "call/tasks.hpp"

namespace peerq::node {
namespace {

using port::BackupStep;

/// A backup is dropped if its caller requests no step for this long.
constexpr auto backup_silence_max = std::chrono::seconds(60);
constexpr std::size_t backups_max = 4;

/// Runs one of the backup steps that need the store's files. Blocks on the disk.
Error run_backup_step(const port::BackupAsk& ask, port::StoreCopier& copier,
                      std::unique_ptr<port::PinnedStore>& pinned, port::BackupAnswer& answer) {
  if (pinned == nullptr) {
    if (ask.step != BackupStep::pin) return {errc::invalid_argument, "the backup has not pinned this shard"};
    auto made = copier.pin({});
    if (!made) return std::move(made).error();
    pinned = std::move(*made);
  }
  answer.files = pinned->files();
  if (ask.step == BackupStep::release_log) pinned->release_log();
  if (ask.step == BackupStep::poll) return pinned->poll().error();
  if (ask.step != BackupStep::read) return {};
  auto block = pinned->read(ask.file, ask.offset);
  if (block) answer.block = *block;
  return block.error();
}

}  // namespace

void BackupSource::admit(const RequestPointer& request) {
  Results& results = context_.results;
  auto& query = request->get<QueryOf<RunBackupStep>>();
  const port::BackupAsk& ask = query.query.backup;
  if (results.refuse(request, shard_.access.check_query(query))) return;
  if (shard_.stop_if_damaged()) return results.finish(request, shard_.replica.stopped);
  if (ask.step == BackupStep::pause && results.refuse(request, begin(ask))) return;
  const auto found = backups_.find(ask.ticket);
  if (found == backups_.end())
    return results.finish(request, {errc::in_use, "its leader has changed, or has given up the backup"});
  Backup& backup = found->second;
  backup.expires_at = context_.now + backup_silence_max;
  port::BackupAnswer& answer = query.result;
  answer = {.paused_at_ns = backup.paused_at.ns};
  switch (ask.step) {
    case BackupStep::pause:
      for (const engine::ShardPlace& place : shard_.view.catalog().shards->shards)
        answer.shards.push_back(place.id);
      break;
    case BackupStep::resume:
      // Commit an entry first. It proves that this peer was the leader for the whole pause, so that no other
      // leader can have moved messages meanwhile.
      if (request->stage != Stage::proposed) return shard_.intake.push(request);
      backup.is_paused = false;
      break;
    case BackupStep::end: backups_.erase(found); break;
    case BackupStep::pin: return pin(request, backup);
    default: return offload(request, backup);
  }
  update_pause();
  results.finish(request);
}

Error BackupSource::begin(const port::BackupAsk& ask) {
  if (ask.shard != (context_.is_spread() ? context_.spread->shard : ShardId()))
    return {errc::invalid_argument, "shard " + std::to_string(ask.shard.value) + " does not exist"};
  if (context_.store->copier() == nullptr)
    return {errc::not_supported, "this kind of storage does not support backups"};
  if (!backups_.contains(ask.ticket) && backups_.size() == backups_max)
    return {errc::limit_exceeded,
            std::to_string(backups_max) + " other backups are running; try again later"};
  backups_.try_emplace(ask.ticket, Backup{context_.now});
  return {};
}

/// Proposes a log entry for the request, and pins the store once that entry is on this peer's disk. The entry
/// is written after every acknowledged change, including those of interval queues, so the pinned files
/// contain all these changes.
///
/// In a cluster, the other peers can commit the entry before this peer has it on disk. The request then
/// proposes a further entry, merely as a way to wait, and checks again when that entry is applied.
void BackupSource::pin(const RequestPointer& request, Backup& backup) {
  const bool has_passed = request->stage == Stage::proposed;
  if (has_passed && backup.pinned_through == LogIndex())
    backup.pinned_through = shard_.replica.machine->applied();
  const bool is_durable = shard_.replica.group == nullptr || shard_.replica.durable >= backup.pinned_through;
  if (has_passed && is_durable) {
    offload(request, backup);
  } else {
    shard_.intake.push(request);
  }
}

void BackupSource::offload(const RequestPointer& request, const Backup& backup) {
  request->move_to(Stage::fetching);
  auto step = [executor = context_.executor.get(), alive = shard_.services.strand.keep_alive(),
               request = request, copier = context_.store->copier(),
               pinned = backup.pinned](bool is_stopped) {
    auto& query = request->get<QueryOf<RunBackupStep>>();
    query.error = is_stopped ? Error(errc::closed)
                             : run_backup_step(query.query.backup, *copier, *pinned, query.result);
    Done done{request};
    complete(*executor, done);
  };
  context_.lanes().post(port::Lane::helper, CertainTask(std::move(step)));
}

void BackupSource::poll() {
  if (backups_.empty()) return;
  if (!shard_.view.serves_both() || shard_.replica.is_stopped() || !context_.life.is_running())
    return reset();
  std::erase_if(backups_, [this](const auto& one) { return one.second.expires_at <= context_.now; });
  update_pause();
}

void BackupSource::reset() {
  backups_.clear();
  update_pause();
}

SteadyTime BackupSource::next_deadline() const {
  SteadyTime at = SteadyTime::never();
  for (const auto& [ticket, backup] : backups_) at = std::min(at, backup.expires_at);
  return at;
}

void BackupSource::update_pause() {
  context_.life.are_moves_paused =
      std::ranges::any_of(backups_, [](const auto& one) { return one.second.is_paused; });
}

}  // namespace peerq::node
