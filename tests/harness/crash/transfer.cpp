#include "harness/crash/transfer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <thread>
#include <vector>

#include "harness/history/body.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/client.hpp"
#include "support/net/fault_proxy.hpp"
#include "support/net/local_peers.hpp"
#include "support/net/process_facts.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::crash {

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr std::uint64_t mebibyte = std::uint64_t{1} << 20;
constexpr std::uint64_t transfer_memory_max_mib = 64;
constexpr std::size_t bulk_body_bytes = 64 * 1024;
constexpr std::size_t bulk_batch = 16;
/// A peer that stalls this long counts as unavailable.
constexpr auto traffic_gap_max = 5s;

/// A process, and what memory it takes beyond what it took when it was idle.
class MeasuredProcess {
 public:
  MeasuredProcess(const Task& task, const std::string& output)
      : process_(start(task, {.output = output})), output_(output) {}
  ~MeasuredProcess() { kill(); }
  MeasuredProcess(const MeasuredProcess&) = delete;
  MeasuredProcess& operator=(const MeasuredProcess&) = delete;

  void note_idle() { idle_ = peak_ = memory(); }
  void measure() { peak_ = std::max(peak_, memory()); }
  std::uint64_t grown_mib() const { return (peak_ - idle_ + mebibyte - 1) / mebibyte; }

  /// Throws when it has ended.
  void need_alive() {
    if (const auto end = wait_for(process_, 0ms)) fail(*end);
  }
  /// Throws when it does not end within `time`, with status 0.
  void need_clean_end(std::chrono::milliseconds time) {
    const auto end = wait_for(process_, time);
    if (!end) throw std::runtime_error("a peer looks for its messages for too long");
    if (!end->clean()) fail(*end);
    process_ = 0;
  }
  void kill() {
    if (process_ == 0) return;
    kill_hard(process_);
    wait_for(process_);
    process_ = 0;
  }

 private:
  /// Throws an error that includes the process's output.
  [[noreturn]] void fail(const Ended& end) {
    process_ = 0;
    throw std::runtime_error(fmt::format("a peer ended with {}: {}", end.text(), test::read_file(output_)));
  }
  std::uint64_t memory() const { return test::size_in_status("RssAnon", std::to_string(process_)); }

  pid_t process_;
  std::string output_;
  std::uint64_t idle_ = 0;
  std::uint64_t peak_ = 0;
};

/// Single messages that go through a queue until it is stopped.
class Traffic {
 public:
  explicit Traffic(const Queue& queue) : thread_([this, queue] { run(queue); }) {}
  ~Traffic() { stopping_ = true; }
  Traffic(const Traffic&) = delete;
  Traffic& operator=(const Traffic&) = delete;

  /// The longest time between two answers. Throws std::runtime_error when a call failed.
  Clock::duration stop() {
    stopping_ = true;
    thread_.join();
    if (failure_.code != errc::ok) throw std::runtime_error("it did not serve: " + failure_.text());
    return longest_;
  }

 private:
  void run(const Queue& queue) {
    auto last = Clock::now();
    const auto note = [&](const auto& result) {
      const auto now = Clock::now();
      longest_ = std::max(longest_, now - last);
      last = now;
      if (!result && failure_.code == errc::ok) failure_ = result.error();
      return result.has_value();
    };
    while (!stopping_) {
      if (!note(queue.send("a message"))) return;
      const auto received = queue.receive({.wait = 1s});
      if (!note(received)) return;
      for (const Delivery& delivery : *received) {
        if (!note(delivery.erase())) return;
      }
    }
  }

  std::atomic<bool> stopping_{false};
  Clock::duration longest_{0};
  Error failure_;
  std::jthread thread_;
};

class TransferRun {
 public:
  explicit TransferRun(const TransferOptions& options)
      : options_(&options),
        directory_("transfer", test::TemporaryDirectory::Where::disk),
        peers_(test::LocalPeers::choose(directory_.path(), {.peers = 1, .over_shm = 1})),
        messages_(options.state_bytes / bulk_body_bytes / bulk_batch * bulk_batch) {}

  TransferResult run() {
    fill();
    MeasuredProcess giver({"giver", {{"directory", directory_.path()}}}, inside("giver.log"));
    Client client = connect();
    Traffic traffic(client.create_queue("traffic").value());
    std::this_thread::sleep_for(3s);
    giver.note_idle();
    const std::string listen = "tcp://127.0.0.1:" + test::free_port();
    test::FaultProxy network(listen);
    MeasuredProcess getter({"getter",
                            {{"directory", directory_.path()},
                             {"address", network.address()},
                             {"listen", listen},
                             {"messages", std::to_string(messages_)}}},
                           inside("getter.log"));
    client.add_peer(network.address()).value();
    while (!std::filesystem::exists(inside("let_in"))) {
      getter.need_alive();
      std::this_thread::sleep_for(1ms);
    }
    getter.note_idle();
    transfer(client, network, giver, getter);
    judge(giver, getter, traffic.stop(), network.bytes_to_server());
    std::ofstream(inside("look")).flush();
    getter.need_clean_end(std::chrono::minutes(30));
    return result_;
  }

 private:
  std::string inside(const char* name) const { return directory_.path() + "/" + name; }
  void say(const std::string& text) const {
    if (options_->progress) options_->progress(text);
  }

  Client connect() const {
    const auto until = Clock::now() + std::chrono::minutes(2);
    for (;;) {
      auto client = Client::connect(peers_.addresses());
      if (client || Clock::now() > until) return std::move(client).value();
      std::this_thread::sleep_for(20ms);
    }
  }

  /// Uses a separate process, so that the memory for filling does not count as idle usage.
  void fill() {
    MeasuredProcess filled({"giver", {{"directory", directory_.path()}}}, inside("giver.log"));
    Client client = connect();
    const Queue queue = client.create_queue("bulk").value();
    for (std::uint64_t sent = 0; sent < messages_; sent += bulk_batch) {
      std::vector<Message> batch;
      for (std::uint64_t number = sent; number < sent + bulk_batch; ++number)
        batch.push_back({.body = history::make_body({1, number}, bulk_body_bytes)});
      queue.send_each(batch, {.atomic = true}).value();
      if (sent % 1'024 == 0) say(fmt::format("{} MiB filled", sent * bulk_body_bytes / mebibyte));
    }
  }

  /// Runs until the new peer is a voter, which requires it to have caught up.
  void transfer(Client& client, test::FaultProxy& network, MeasuredProcess& giver, MeasuredProcess& getter) {
    auto asked = Clock::now();
    // The deadline allows for 1 MiB/s, so that a stalled transfer fails instead of hanging.
    const auto give_up = asked + 5min + std::chrono::seconds(options_->state_bytes / mebibyte);
    for (;; std::this_thread::sleep_for(5ms)) {
      if (Clock::now() > give_up) throw std::runtime_error("the new peer does not get the state");
      giver.measure();
      getter.measure();
      const std::uint64_t passed = network.bytes_to_server();
      if (result_.cuts < options_->cuts &&
          passed >= options_->state_bytes * (result_.cuts + 1) / (options_->cuts + 1)) {
        network.reset();
        ++result_.cuts;
      }
      if (Clock::now() - asked < 200ms) continue;
      asked = Clock::now();
      say(fmt::format("{} MiB passed, {} cuts", passed / mebibyte, result_.cuts));
      giver.need_alive();
      getter.need_alive();
      const auto status = client.cluster_status();
      if (status && status->is_settled() && status->peers.size() == 2) return;
    }
  }

  void judge(const MeasuredProcess& giver, const MeasuredProcess& getter, Clock::duration gap,
             std::uint64_t passed) {
    result_.giver_mib = giver.grown_mib();
    result_.getter_mib = getter.grown_mib();
    result_.longest_gap_ms = static_cast<std::uint64_t>(std::chrono::ceil<Milliseconds>(gap).count());
    if (result_.giver_mib >= transfer_memory_max_mib) violation("the snapshot sender used too much memory");
    if (result_.getter_mib >= transfer_memory_max_mib)
      violation("the snapshot receiver used too much memory");
    if (gap > traffic_gap_max) violation("service was interrupted for too long");
    if (passed > options_->state_bytes / 2 * 3)
      violation(fmt::format("{} MiB passed: the transfer restarted after a disconnect", passed / mebibyte));
  }
  void violation(const std::string& what) {
    ++result_.violations;
    options_->report("transfer: " + what);
  }

  const TransferOptions* options_;
  test::TemporaryDirectory directory_;
  test::LocalPeers peers_;
  std::uint64_t messages_;
  TransferResult result_;
};

}  // namespace

TransferResult run_transfer(const TransferOptions& options) { return TransferRun(options).run(); }

}  // namespace peerq::crash
