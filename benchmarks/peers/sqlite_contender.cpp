// SQLite as a contender: the lease table of baselines/sqlite_queue.hpp.

#include <thread>

#include "benchmarks/baselines/sqlite_queue.hpp"
#include "benchmarks/peers/contender.hpp"
#include "benchmarks/support/scratch.hpp"

namespace peerq::bench::peers {

namespace {

/// SQLite cannot wait for a row, so a consumer that finds none sleeps this long.
constexpr std::chrono::microseconds sqlite_poll_interval{200};

/// Sends on a connection of its own. It receives on the producer's, for the reason given below.
class SqliteClient final : public BlockingClient {
 public:
  SqliteClient(SqliteFile& file, SqliteQueue& shared) : own_(file), shared_(&shared) {}

  void send(std::string_view body) override { own_.send(body, 1); }

  std::size_t receive_then_delete(std::size_t batch, Traffic& traffic) override {
    const std::vector<SqliteQueue::Handed> messages = shared_->receive(batch);
    if (messages.empty()) {
      std::this_thread::sleep_for(sqlite_poll_interval);
      return 0;
    }
    for (const auto& message : messages) traffic.count_received(message.body);
    shared_->erase(messages);
    traffic.count_deleted(messages.size());
    return messages.size();
  }

 private:
  SqliteQueue own_;
  SqliteQueue* shared_;
};

/// Both threads share one connection. Every transaction writes, so they could not overlap anyway, and a write
/// on a second connection would invalidate the page cache of the first.
class SqliteContender final : public BlockingContender {
 public:
  SqliteContender(const Settings& settings, std::size_t rows)
      : folder_(settings.data, "sqlite"), file_{folder_ / "queue.sqlite"}, queue_(file_), rows_(rows) {
    queue_.tune_as_contender();
  }

  std::string version() override { return sqlite3_libversion(); }

  void send(std::string_view body) override { queue_.send(body, 1); }

  void produce(Traffic& traffic) override {
    while (traffic.sending()) queue_.send([&] { return traffic.next_body(); }, send_window);
  }

  void consume(Traffic& traffic) override {
    std::vector<SqliteQueue::Handed> batch;
    while (traffic.receiving()) {
      const std::size_t previous = batch.size();
      batch = queue_.erase_and_receive(batch, rows_);
      traffic.count_deleted(previous);
      for (const auto& message : batch) traffic.count_received(message.body);
      if (batch.empty()) std::this_thread::sleep_for(sqlite_poll_interval);
    }
    queue_.erase(batch);
    traffic.count_deleted(batch.size());
  }

  std::uint64_t depth() override { return queue_.depth(); }

  void purge() override { queue_.run("DELETE FROM messages"); }

  std::unique_ptr<BlockingClient> connect() override { return std::make_unique<SqliteClient>(file_, queue_); }

 private:
  ScratchFolder folder_;
  SqliteFile file_;
  SqliteQueue queue_;
  std::size_t rows_;
};

}  // namespace

std::unique_ptr<BlockingContender> start_sqlite(const Settings& settings) {
  return start_sqlite_with_batch(settings, receive_batch);
}

std::unique_ptr<BlockingContender> start_sqlite_with_batch(const Settings& settings, std::size_t rows) {
  return std::make_unique<SqliteContender>(settings, rows);
}

}  // namespace peerq::bench::peers
