#pragma once
// A queue as a user would build it on SQLite: a table with leases (WAL, synchronous=FULL) and one connection
// per thread.

#include <sqlite3.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace peerq::bench {

/// The file, and what its connections share: writers of one process take turns by a mutex, which is faster
/// than SQLite's own waiting.
struct SqliteFile {
  std::filesystem::path path = {};
  std::mutex writing = {};
};

/// A connection. **Errors** every member throws CannotMeasure. **Thread** any, except `run`.
class SqliteQueue {
 public:
  struct Handed {
    std::int64_t id = 0;
    std::int64_t attempt = 0;
    std::string body = {};
  };

  explicit SqliteQueue(SqliteFile& file);

  /// Gives the connection a large cache, and stops work that other systems do not do.
  void tune_as_contender();

  /// A transaction each.
  void send(std::string_view body, std::size_t count);
  /// The same, with a call of `next_body` for each message.
  void send(const std::function<std::string_view()>& next_body, std::size_t count);
  /// Leases up to so many for 30 s, the oldest first.
  std::vector<Handed> receive(std::size_t max_messages);
  void erase(std::span<const Handed> handed);
  /// `erase` and `receive` in one transaction.
  std::vector<Handed> erase_and_receive(std::span<const Handed> handed, std::size_t max_messages);
  /// The number of messages, leased or not.
  std::uint64_t depth();
  /// Executes SQL and discards its rows.
  void run(const char* sql);

 private:
  struct CloseConnection {
    void operator()(sqlite3* connection) const noexcept { sqlite3_close(connection); }
  };
  struct CloseStatement {
    void operator()(sqlite3_stmt* statement) const noexcept { sqlite3_finalize(statement); }
  };
  using Statement = std::unique_ptr<sqlite3_stmt, CloseStatement>;

  /// Deletes the messages within the current transaction.
  void delete_rows(std::span<const Handed> handed);
  Statement prepare(const char* sql);
  /// Runs a prepared statement that gives no rows, and makes it ready again.
  void step(const Statement& statement);
  [[noreturn]] void fail();

  SqliteFile* file_;
  std::unique_ptr<sqlite3, CloseConnection> connection_;
  Statement begin_;
  Statement commit_;
  Statement insert_;
  Statement lease_;
  Statement delete_;
};

}  // namespace peerq::bench
