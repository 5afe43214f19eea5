#pragma once
// Transactions made with LMDB alone, as the reference for the code that reads its pages.

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <cstring>
#include <deque>
#include <random>
#include <string>
#include <utility>

#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "harness/storage/page_size.hpp"

namespace peerq::test {

/// A new LMDB file in `folder` that is never synced.
class LmdbWorkload {
 public:
  LmdbWorkload(std::string folder, std::uint32_t page_size, std::uint64_t seed)
      : folder_(std::move(folder)), page_size_(page_size), random_(seed) {
    create_lmdb_file(folder_, page_size);
    reopen();
  }
  LmdbWorkload(const LmdbWorkload&) = delete;
  LmdbWorkload& operator=(const LmdbWorkload&) = delete;
  ~LmdbWorkload() { close(); }

  MDB_env* environment() const { return environment_; }
  std::string path() const { return folder_ + "/data.mdb"; }
  std::size_t below(std::size_t bound) { return random_() % bound; }

  void close() {
    readers_.clear();
    writer_ = storage::LmdbTransaction();
    if (environment_ != nullptr) mdb_env_close(std::exchange(environment_, nullptr));
  }

  void reopen() {
    close();
    require(mdb_env_create(&environment_));
    require(mdb_env_set_maxdbs(environment_, tables));
    require(mdb_env_set_mapsize(environment_, std::size_t{1} << 30));
    require(mdb_env_open(environment_, folder_.c_str(), MDB_NOTLS | MDB_NOSYNC, 0600));
  }

  void begin(const std::string& table) {
    MDB_txn* transaction = nullptr;
    require(mdb_txn_begin(environment_, nullptr, 0, &transaction));
    writer_ = storage::LmdbTransaction(transaction);
    require(mdb_dbi_open(transaction, table.c_str(), MDB_CREATE, &table_));
  }
  void commit() { require(mdb_txn_commit(writer_.release())); }

  void put(const std::string& key, std::size_t size, unsigned flags = 0) {
    MDB_val lmdb_key = storage::lmdb_value(as_bytes(key));
    MDB_val value{size, nullptr};
    const int code = mdb_put(writer_.get(), table_, &lmdb_key, &value, flags | MDB_RESERVE);
    if (code == MDB_KEYEXIST) return;
    require(code);
    std::memset(value.mv_data, static_cast<int>(1 + below(255)), size);
  }

  /// Erases up to `count` consecutive rows, beginning at `from`.
  void erase(const std::string& from, std::size_t count) {
    storage::LmdbCursor cursor;
    require(cursor.open(writer_.get(), table_));
    for (; count > 0; --count) {
      MDB_val key = storage::lmdb_value(as_bytes(from));
      if (mdb_cursor_get(cursor.get(), &key, nullptr, MDB_SET_RANGE) == MDB_NOTFOUND) return;
      require(mdb_cursor_del(cursor.get(), 0));
    }
  }

  /// A read transaction on the last commit.
  storage::LmdbTransaction reader() const {
    MDB_txn* transaction = nullptr;
    require(mdb_txn_begin(environment_, nullptr, MDB_RDONLY, &transaction));
    return storage::LmdbTransaction(transaction);
  }

  /// Commits a random transaction. Before it, the file may be reopened, or a reader may begin or end.
  void step() {
    if (below(8) == 0) reopen();
    if (below(12) == 0) readers_.push_back(reader());
    if (below(4) == 0 && !readers_.empty()) readers_.pop_front();
    begin("table" + std::to_string(below(tables)));
    for (std::size_t changes = 1 + below(3); changes > 0; --changes) change();
    commit();
  }

 private:
  static constexpr unsigned tables = 3;

  /// Only a failure goes through Catch2, which is slow.
  static void require(int code) {
    if (code != 0) FAIL("LMDB: " << mdb_strerror(code));
  }

  /// Long keys make deep trees out of few rows.
  std::string random_key() {
    const std::size_t number = below(1'000);
    return std::to_string(number) + std::string(number % 3 == 0 ? number % 7 : 505 - number % 40, 'k');
  }

  /// Small, or near the sizes at which a value needs another overflow page.
  std::size_t random_size() {
    return below(4) != 0 ? below(200) : (1 + below(6)) * page_size_ / 2 - below(40);
  }

  void change() {
    switch (below(9)) {
      case 0:
      case 1:
        for (std::size_t rows = below(120); rows > 0; --rows) put(random_key(), random_size());
        return;
      case 2:
        for (std::size_t rows = below(120); rows > 0; --rows)
          put("z" + std::to_string(++appended_), random_size(), MDB_APPEND);
        return;
      case 3: {  // one row, resized within the transaction
        const std::string key = random_key();
        put(key, below(6) * page_size_);
        return put(key, random_size());
      }
      case 4:  // with 4 KiB pages, erasing this makes a free list that needs overflow pages itself
        return put(random_key(), below(std::size_t{3} << 20));
      case 5: return erase(random_key(), below(200));
      case 6: return erase("0", below(2'000));
      case 7:
        if (below(3) == 0) require(mdb_drop(writer_.get(), table_, 0));
        return;
      default: return put(random_key(), below(10));
    }
  }

  std::string folder_;
  std::size_t page_size_;
  std::mt19937_64 random_;
  MDB_env* environment_ = nullptr;
  storage::LmdbTransaction writer_;
  MDB_dbi table_ = 0;
  std::deque<storage::LmdbTransaction> readers_;
  std::uint64_t appended_ = 1'000'000;
};

}  // namespace peerq::test
