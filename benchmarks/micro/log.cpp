// The log: a commit of one entry. Waits for the disk below PEERQ_BENCH_DIR, else of the temporary directory.

#include <benchmark/benchmark.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/log/lmdb_log.hpp"
#include "node/scheduler/log_writer.hpp"

namespace {

using namespace peerq;

std::filesystem::path make_folder() {
  const char* chosen = std::getenv("PEERQ_BENCH_DIR");  // NOLINT(concurrency-mt-unsafe)
  const auto parent =
      chosen != nullptr ? std::filesystem::path(chosen) : std::filesystem::temp_directory_path();
  auto folder = parent / "peerq-micro-log";
  std::filesystem::remove_all(folder);
  std::filesystem::create_directories(folder);
  return folder;
}

/// The log writer, the log, the disk.
void log_commit(benchmark::State& state) {
  const auto folder = make_folder();
  {
    storage::SystemFileSystem files;
    storage::DiskSpace space({.max_bytes = 0, .log_reserve = 4 << 20, .state_reserve = 0}, files);
    const auto log =
        storage::LmdbLog::open(
            {.folder = folder.string(), .map_size = std::uint64_t{1} << 36, .tables_max = 16}, space)
            .value();
    node::Environment environment;
    environment.clock = runtime::make_system_clock();
    environment.observer = std::make_shared<Observer>();
    node::Lifecycle life;
    node::LogWriter writer(environment, life, *log, data_shard.value + 1);
    const SharedBytes body =
        SharedBytes::copy(as_bytes(std::string(static_cast<std::size_t>(state.range(0)), 'b')));
    LogIndex index{0};
    for (auto _ : state) {
      port::LogWrite write;
      write.shard = data_shard;
      index = next(index);
      write.records.push_back({index, Term(1), port::EntryType::command, body});
      std::vector<port::LogWrite> writes;
      writes.push_back(std::move(write));
      writer.enqueue(std::move(writes), node::LogWriter::at_once);
      writer.start({});
      if (writer.commit() != errc::ok) state.SkipWithError("the commit failed");
      writer.take_written(data_shard, [](const std::vector<port::LogWrite>&) {});
    }
    state.SetBytesProcessed(state.iterations() * state.range(0));
  }
  std::filesystem::remove_all(folder);
}
BENCHMARK(log_commit)->Arg(1024)->Arg(65536)->UseRealTime()->Unit(benchmark::kMicrosecond);

}  // namespace
