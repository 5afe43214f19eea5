// SQLite as a contender: the lease table of baselines/sqlite_queue.hpp.

#include <thread>

#include "benchmarks/baselines/sqlite_queue.hpp"
#include "benchmarks/peers/contender.hpp"
#include "benchmarks/support/scratch.hpp"

namespace peerq::bench::peers {

namespace {

/// Both threads share one connection. Every transaction writes, so they could not overlap anyway, and a write
/// on a second connection would invalidate the page cache of the first.
class SqliteContender final : public Contender {
 public:
  explicit SqliteContender(const Settings& settings)
      : folder_(settings.data, "sqlite"), file_{folder_ / "queue.sqlite"}, queue_(file_) {
    queue_.run("PRAGMA cache_size=-65536");  // 64 MiB
    // Debian's build overwrites deleted rows with zeros by default, which no other contender does.
    queue_.run("PRAGMA secure_delete=OFF");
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
      batch = queue_.erase_and_receive(batch, receive_batch);
      traffic.count_deleted(previous);
      for (const auto& message : batch) traffic.count_received(message.body);
      if (batch.empty()) std::this_thread::sleep_for(std::chrono::microseconds(200));
    }
    queue_.erase(batch);
    traffic.count_deleted(batch.size());
  }

  std::uint64_t depth() override { return queue_.depth(); }

  void purge() override { queue_.run("DELETE FROM messages"); }

 private:
  ScratchFolder folder_;
  SqliteFile file_;
  SqliteQueue queue_;
};

}  // namespace

std::unique_ptr<Contender> start_sqlite(const Settings& settings) {
  return std::make_unique<SqliteContender>(settings);
}

}  // namespace peerq::bench::peers
