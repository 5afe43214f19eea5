// The shards of one store on their own threads, under the threading rules of port::Store. Most useful under
// the thread sanitizer.
#include <barrier>
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <limits>
#include <mutex>
#include <span>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "harness/storage/made_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;

namespace {

/// Drives one shard. Failures are exceptions, because Catch2's assertions are not thread-safe.
class ShardWorker {
 public:
  ShardWorker(port::Store& store, ShardId shard, const port::Codec& codec, std::mutex& commit_mutex)
      : store_(&store),
        shard_(shard),
        codec_(&codec),
        decoder_(codec.make_decoder()),
        commit_mutex_(&commit_mutex) {}

  /// Commits a command to the log, reads it back and applies it.
  void run(const engine::Command& command) {
    const LogIndex index = next(machine().applied());
    const auto now = static_cast<std::int64_t>(index.value);
    engine::EntryHeader header;
    header.stamps = {LeaseTime{now}, WallTime{1'700'000'000'000 + now}};
    header.proposer = PeerId(1);
    std::vector<port::LogWrite> writes(1);
    writes[0].shard = shard_;
    writes[0].records.push_back(
        {index, Term(1), port::EntryType::command, codec_->encode_entry(header, std::span(&command, 1))});
    {
      const std::lock_guard lock(*commit_mutex_);
      store_->log().commit(writes).value();
    }
    effects_.clear();
    const auto apply = [&](const port::LogRecord& record) {
      return machine().apply(index, Term(1), decoder_->decode(record.body).value(), effects_);
    };
    store_->log().read(shard_, index, index, apply).value();
    expect(effects_.replies.at(0).code == errc::ok, "a command was rejected");
  }

  /// Applies the configuration entry with which the log begins, and creates the shard's queue.
  void start() {
    if (machine().applied() == LogIndex(0)) machine().pass(LogIndex(1), Term(1), true, {}).value();
    if (shard_ == catalog_shard) return;
    engine::Configure configure;
    configure.config.id = queue();
    configure.config.version = 1;
    configure.config.name = "queue";
    run({{}, configure});
  }

  /// Adds rows, reads older ones, and calls what all shards share.
  void work() {
    if (shard_ == catalog_shard) {
      const std::string name = "queue-" + std::to_string(added_++);
      run({{}, engine::CreateQueue{name, {}}});
      expect(store_->catalog().list("", "", 1000).size() == added_, "queues are missing");
    } else {
      send();
      receive();
    }
    expect(store_->usage().accepts_sends, "the store is full");
    expect(!store_->leftover().value(), "there are obsolete tables");
    expect(!machine().over_budget() && !machine().checkpoint_due(), "the deltas are too large");
  }

  void checkpoint() {
    expect(machine().freeze(machine().applied()), "there is nothing to freeze");
    machine().write_checkpoint().value();
    machine().finish_checkpoint().value();
  }

  void refresh() { store_->refresh(shard_).value(); }

  /// How many payloads were read from the tables on disk.
  std::size_t fetched() const { return fetched_; }

 private:
  static void expect(bool holds, const char* failure) {
    if (!holds) throw std::runtime_error(failure);
  }
  port::StateMachine& machine() { return testkit::machine_of(*store_, shard_); }
  QueueId queue() const { return QueueId(store_->identity().first_queue.value + shard_.value); }
  SharedBytes message(std::size_t number) const {
    const std::string body = std::to_string(shard_.value) + "/" + std::to_string(number);
    port::MessageParts parts;
    parts.body = as_bytes(body);
    return codec_->make_message(parts);
  }

  void send() {
    std::vector<SharedBytes> messages;
    std::vector<engine::SendItem> items(16);
    for (engine::SendItem& item : items) {
      item.payload = messages.emplace_back(message(added_++)).bytes();
      item.counted_bytes = 8;
    }
    engine::Send command;
    command.queue = queue();
    command.items = items;
    run({{}, command});
  }

  /// Receives fewer messages than `send` adds, so that the oldest are soon on disk.
  void receive() {
    engine::Receive command;
    command.queue = queue();
    command.max_messages = 4;
    run({{}, command});
    expect(effects_.replies[0].grants.size() == 4, "messages are missing");
    for (const engine::Grant& grant : effects_.replies[0].grants) {
      const bool is_cold = grant.payload.cold != nullptr;
      const SharedBytes payload = is_cold ? grant.payload.cold->fetch().value() : grant.payload.bytes;
      expect(as_text(payload.bytes()) == as_text(message(received_++).bytes()), "a payload is wrong");
      if (is_cold) ++fetched_;
    }
  }

  port::Store* store_;
  ShardId shard_;
  const port::Codec* codec_;
  std::unique_ptr<port::EntryDecoder> decoder_;
  std::mutex* commit_mutex_;
  engine::Effects effects_;
  std::size_t added_ = 0;
  std::size_t received_ = 0;
  std::size_t fetched_ = 0;
};

/// An open store and what its workers share.
struct SharedStore {
  SharedStore() { REQUIRE(driver.open().has_value()); }
  ShardWorker worker(ShardId shard) { return {driver.store(), shard, *codec, commit_mutex}; }

  test::TemporaryDirectory scratch;
  test::StoreDriver driver{scratch.inside("data"), 0, limits::memory_budget_default};
  std::unique_ptr<port::Codec> codec = wire::make_codec();
  std::mutex commit_mutex;
};

}  // namespace

TEST_CASE("shards apply and read on their own threads while they take turns to checkpoint") {
  constexpr std::uint32_t shards = 3;
  constexpr std::uint32_t rounds = 12;
  SharedStore shared;
  std::barrier<> all(shards);
  std::vector<std::string> failures(shards);
  std::vector<std::size_t> fetched(shards);
  const auto drive = [&](std::uint32_t shard) {
    try {
      ShardWorker worker = shared.worker(ShardId(shard));
      worker.start();
      for (std::uint32_t round = 0; round < rounds; ++round) {
        if (round % shards == shard) worker.checkpoint();
        worker.work();
        all.arrive_and_wait();  // the write has ended
        worker.refresh();
        worker.work();
        all.arrive_and_wait();  // all shards have refreshed
      }
      fetched[shard] = worker.fetched();
    } catch (const std::exception& failure) {
      failures[shard] = failure.what();
      all.arrive_and_drop();
    }
  };
  std::vector<std::thread> threads;
  threads.reserve(shards);
  for (std::uint32_t shard = 0; shard < shards; ++shard) threads.emplace_back(drive, shard);
  for (std::thread& thread : threads) thread.join();
  CHECK(failures == std::vector<std::string>(shards));
  CHECK(fetched[data_shard.value] > 0);
  CHECK(fetched[interval_shard.value] > 0);
}

TEST_CASE("a late strip does not remove the rows of a snapshot that is being received") {
  SharedStore shared;
  port::Store& store = shared.driver.store();
  test::MadeState state({.messages = 100, .applied = LogIndex(20)});
  auto receiver = store.receive(data_shard).value();
  for (const SharedBytes& chunk : test::rest_of(state)) REQUIRE(receiver->put(chunk.bytes()).has_value());
  const port::SnapshotMeta snapshot = receiver->finish().value();
  REQUIRE(store.strip(data_shard).has_value());
  REQUIRE(test::name_in_log(store.log(), data_shard, snapshot).has_value());
  REQUIRE(store.take_over(data_shard, snapshot).has_value());
  CHECK(store.queues(data_shard).applied() == LogIndex(20));
}

TEST_CASE("a machine lists its sessions from the delta and from disk") {
  constexpr SessionId greatest(std::numeric_limits<std::uint64_t>::max());
  SharedStore shared;
  ShardWorker worker = shared.worker(data_shard);
  port::QueueMachine& machine = shared.driver.machine();
  CHECK(machine.sessions({}, 10).empty());
  for (const SessionId id : {SessionId(8), greatest, SessionId(7)}) worker.run({{}, engine::OpenSession{id}});
  worker.checkpoint();
  worker.run({{}, engine::OpenSession{SessionId(1)}});
  worker.run({{}, engine::CloseSession{SessionId(8)}});
  CHECK(machine.sessions({}, 10) == std::vector{SessionId(1), SessionId(7), greatest});
  CHECK(machine.sessions(SessionId(1), 1) == std::vector{SessionId(7)});
  CHECK(machine.sessions(greatest, 1).empty());
}
