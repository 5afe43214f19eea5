#include "benchmarks/baselines/cluster.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <optional>

#include "benchmarks/baselines/lmdb.hpp"
#include "benchmarks/baselines/socket.hpp"
#include "benchmarks/support/exchange.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

void write_all(int socket, const void* data, std::size_t size) {
  for (const char* at = static_cast<const char*>(data); size > 0;) {
    const ssize_t count = ::send(socket, at, size, MSG_NOSIGNAL);
    require(count > 0, "bare send");
    at += count;
    size -= static_cast<std::size_t>(count);
  }
}

/// False at the end of the stream.
bool read_all(int socket, void* data, std::size_t size) {
  for (char* at = static_cast<char*>(data); size > 0;) {
    const ssize_t count = ::recv(socket, at, size, 0);
    if (count <= 0) return false;
    at += count;
    size -= static_cast<std::size_t>(count);
  }
  return true;
}

}  // namespace

/// Keeps batches: when `keep` returns, the disk has it.
class BareStore {
 public:
  BareStore(const std::filesystem::path& folder, const std::string& keeps_in) {
    std::filesystem::create_directories(folder);
    if (keeps_in == keeps_in_lmdb) {
      lmdb_.emplace(folder / "lmdb");
    } else {
      file_.emplace(::open((folder / "file").c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
      require(file_->number() >= 0, "bare descriptor");
    }
  }

  void keep(const std::vector<std::byte>& bytes) {
    if (lmdb_) {
      lmdb_->append({.sizes = {bytes.size()}});
      return;
    }
    const ssize_t written = ::write(file_->number(), bytes.data(), bytes.size());
    require(written == static_cast<ssize_t>(bytes.size()) && ::fdatasync(file_->number()) == 0, "bare write");
  }

 private:
  std::optional<LmdbFloor> lmdb_;
  std::optional<os::Descriptor> file_;
};

struct BareCluster::Follower {
  Follower(const LoopbackListener& listener, const std::vector<std::string>& command)
      : process(command), socket(listener.accept()) {}

  ProgramBeside process;
  BareSocket socket;
  /// So many batches it has.
  std::uint64_t kept = 0;
};

BareCluster::BareCluster(const std::filesystem::path& folder, const std::string& keeps_in)
    : store_(std::make_unique<BareStore>(folder / "leader", keeps_in)) {
  const LoopbackListener listener;
  for (std::size_t i = 0; i < followers_.size(); ++i) {
    followers_[i] = std::make_unique<Follower>(
        listener, self_with({"peer", "bare-follower", std::to_string(listener.port()),
                             (folder / fmt::format("follower{}", i)).string(), keeps_in}));
  }
}

BareCluster::~BareCluster() = default;

Latencies BareCluster::append_singly(std::size_t values, std::size_t value_bytes) {
  Latencies out(values);
  for (std::size_t i = 0; i < values; ++i) {
    const auto begin = Clock::now();
    append_one(value_bytes);
    out.add(Clock::now() - begin);
  }
  return out;
}

double BareCluster::append(const Commits& commits) {
  const auto begin = Clock::now();
  for (const std::uint64_t bytes : commits.sizes) append_one(std::max<std::uint64_t>(bytes, 1));
  return seconds_since(begin);
}

/// The others write while this one does.
void BareCluster::append_one(std::uint64_t bytes) {
  bytes_.resize(bytes, std::byte{'b'});
  for (const auto& follower : followers_) {
    write_all(follower->socket.number(), &bytes, sizeof bytes);
    write_all(follower->socket.number(), bytes_.data(), bytes_.size());
  }
  store_->keep(bytes_);
  await_one(++batches_);
}

/// Until one of the two has the batch, too.
void BareCluster::await_one(std::uint64_t batch) {
  while (std::ranges::none_of(followers_, [&](const auto& one) { return one->kept >= batch; })) {
    std::array<pollfd, 2> ready{};
    for (std::size_t i = 0; i < ready.size(); ++i)
      ready[i] = {.fd = followers_[i]->socket.number(), .events = POLLIN, .revents = 0};
    const int time_ms = std::chrono::milliseconds(silence_max).count();
    require(::poll(ready.data(), ready.size(), time_ms) > 0, "no server answered");
    for (std::size_t i = 0; i < ready.size(); ++i) {
      std::uint64_t& kept = followers_[i]->kept;
      if (ready[i].revents != 0) require(read_all(ready[i].fd, &kept, sizeof kept), "a follower is gone");
    }
  }
}

int run_bare_follower(const std::vector<std::string>& arguments) {
  BareStore store(arguments.at(1), arguments.at(2));
  const BareSocket socket(dial_loopback(static_cast<std::uint16_t>(std::stoi(arguments.at(0)))));
  std::vector<std::byte> bytes;
  std::uint64_t size = 0;
  for (std::uint64_t kept = 1; read_all(socket.number(), &size, sizeof size); ++kept) {
    bytes.resize(size);
    if (!read_all(socket.number(), bytes.data(), bytes.size())) break;
    store.keep(bytes);
    write_all(socket.number(), &kept, sizeof kept);
  }
  return 0;
}

}  // namespace peerq::bench
