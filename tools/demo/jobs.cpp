// Producers send records and journal each acknowledgement. Consumers process a record, journal it and delete
// the message. A process may be killed at any point: a record journaled as acknowledged is already on disk.

#include "jobs.hpp"

#include <fcntl.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <filesystem>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "journal.hpp"
#include "records.hpp"
#include "retry.hpp"
#include "settings.hpp"

namespace demo {

namespace {

// The work done for each record: hashing the file that it names.

constexpr std::size_t digest_size = 16;
constexpr std::size_t block_size = 256 * 1024;

/// An incremental BLAKE2b hash.
class Digest {
 public:
  Digest() {
    [[maybe_unused]] static const int ready = sodium_init();
    crypto_generichash_init(&state_, nullptr, 0, digest_size);
  }

  void add(const void* bytes, std::size_t size) {
    crypto_generichash_update(&state_, static_cast<const unsigned char*>(bytes), size);
  }

  std::string hex() {
    std::array<unsigned char, digest_size> digest{};
    crypto_generichash_final(&state_, digest.data(), digest.size());
    std::string out(2 * digest_size + 1, '\0');
    sodium_bin2hex(out.data(), out.size(), digest.data(), digest.size());
    out.pop_back();
    return out;
  }

 private:
  crypto_generichash_state state_{};
};

bool is_regular(int descriptor) {
  struct stat status{};
  return ::fstat(descriptor, &status) == 0 && S_ISREG(status.st_mode);
}

/// Returns false on a read error.
bool digest_file(int descriptor, Digested& out) {
  std::vector<char> block(block_size);
  Digest digest;
  for (;;) {
    const auto count = ::read(descriptor, block.data(), block.size());
    if (count < 0) return false;
    if (count == 0) break;
    digest.add(block.data(), static_cast<std::size_t>(count));
    out.size += static_cast<std::uint64_t>(count);
  }
  out.digest = digest.hex();
  return true;
}

Digested digest_line(RecordNumber number, const std::string& line) {
  Digest digest;
  digest.add(line.data(), line.size());
  return {.number = number, .from_file = false, .size = line.size(), .digest = digest.hex()};
}

/// Returns the 128-bit BLAKE2b digest of the file, or of the line if it names no readable file. Thread-safe.
Digested digest_record(RecordNumber number, const std::string& line) {
  const int descriptor = ::open(line.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (descriptor < 0) return digest_line(number, line);
  Digested out{.number = number, .from_file = true};
  const bool read = is_regular(descriptor) && digest_file(descriptor, out);
  ::close(descriptor);
  return read ? out : digest_line(number, line);
}

using namespace std::chrono_literals;

/// The body is the file name. The record number is the deduplication id, so a record that was sent but not
/// journaled before a crash can safely be sent again.
peerq::Message message_of(RecordNumber number, const std::string& name) {
  const std::string id = std::to_string(number);
  return {.body = name, .options = {.correlation_id = id, .deduplication_id = id}};
}

RecordNumber number_of(const peerq::Delivery& delivery) {
  const std::string text = delivery.correlation_id();
  RecordNumber out = 0;
  std::from_chars(text.data(), text.data() + text.size(), out);
  return out;
}

/// Tracks the longest time between two calls of `record`. Thread-safe.
class LongestGap {
 public:
  void record() {
    const std::lock_guard lock(mutex_);
    const auto now = Clock::now();
    if (last_) longest_ = std::max(longest_, now - *last_);
    last_ = now;
  }
  std::chrono::milliseconds get() const { return std::chrono::ceil<std::chrono::milliseconds>(longest_); }

 private:
  using Clock = std::chrono::steady_clock;
  std::mutex mutex_;
  std::optional<Clock::time_point> last_;
  Clock::duration longest_{0};
};

/// Sends the records that are not yet journaled as acknowledged. Thread-safe.
class Producer {
 public:
  Producer(const peerq::Queue& queue, const Workspace& workspace, std::chrono::milliseconds time)
      : queue_(queue),
        names_(read_records(workspace.records())),
        changes_pending_(workspace.changes_pending()),
        acknowledged_(workspace.acknowledged(), number_line_size) {
    std::vector<bool> done(names_.size());
    for (const auto number : read_numbers(workspace.acknowledged())) done.at(number) = true;
    for (RecordNumber number = 0; number < names_.size(); ++number) {
      if (!done[number]) unsent_.push_back(number);
    }
    pause_ = std::chrono::microseconds(time) * producers * batch_size / names_.size();
  }

  /// Sends batches until none is left.
  void run() {
    for (;;) {
      const std::size_t wanted = must_save_records() ? 1 : batch_size;
      const std::size_t begin = next_.fetch_add(wanted);
      if (begin >= unsent_.size()) return;
      const std::size_t count = std::min(wanted, unsent_.size() - begin);
      send(std::span(unsent_).subspan(begin, count));
      std::this_thread::sleep_for(pause_);
    }
  }
  std::chrono::milliseconds longest_gap() const { return gap_.get(); }

 private:
  /// On a slow machine the last records are sent one by one, so that the load outlasts the cluster's changes.
  bool must_save_records() const { return next_ >= unsent_.size() * 9 / 10 && exists(changes_pending_); }

  /// Returns false if a server died before it answered. The batch is not atomic, because its messages may go
  /// to different shards, so each has its own result.
  bool try_send(std::span<const peerq::Message> messages) const {
    const auto results = queue_.send_each(messages, {.timeout = send_timeout});
    if (results.error() == peerq::errc::outcome_unknown) return false;
    for (const auto& sent : results.value()) {
      if (sent.error() == peerq::errc::outcome_unknown) return false;
      sent.value();
    }
    return true;
  }

  void send(std::span<const RecordNumber> numbers) {
    std::vector<peerq::Message> messages;
    std::string lines;
    for (const auto number : numbers) {
      messages.push_back(message_of(number, names_[number]));
      lines += number_line(number);
    }
    while (!try_send(messages)) continue;  // deduplication makes the retry safe
    acknowledged_.append(lines);           // only after the messages are on disk
    gap_.record();
  }

  peerq::Queue queue_;
  std::vector<std::string> names_;
  std::filesystem::path changes_pending_;
  std::vector<RecordNumber> unsent_;
  std::atomic<std::size_t> next_ = 0;
  /// How long each thread sleeps after a batch.
  std::chrono::microseconds pause_{0};
  Journal acknowledged_;
  LongestGap gap_;
};

/// Processes one message; returning `done` deletes it. Thread-safe.
class Handler {
 public:
  explicit Handler(const Workspace& workspace)
      : received_(workspace.received(), received_line_size),
        processed_(workspace.processed(), digested_line_size) {}

  peerq::Outcome operator()(const peerq::Delivery& delivery) const {
    const RecordNumber number = number_of(delivery);
    received_.append(received_line({.number = number, .receive_count = delivery.receive_count()}));
    if (fails_always(number)) return peerq::retry_in(retry_delay, "fails on purpose, every time");
    if (fails_once(number) && delivery.receive_count() == 1) {
      return peerq::retry_in(retry_delay, "fails on purpose, the first time");
    }
    processed_.append(digested_line(digest_record(number, std::string(delivery.body()))));
    return peerq::done;  // after a crash before the delete, the record is processed again
  }

 private:
  Journal received_;
  Journal processed_;
};

bool is_empty(const peerq::Queue& queue) {
  const auto now = with_retries([&] { return queue.statistics(); }).value();
  return now.ready + now.delayed + now.in_flight + now.parked + now.moving == 0;
}

/// Journals and deletes the dead letters. An operator would inspect them and their `failure()` first.
void drain_dead_letters(const peerq::Queue& dead, const Workspace& workspace) {
  const Journal dead_lettered(workspace.dead_lettered(), number_line_size);
  while (!is_empty(dead)) {
    const auto deliveries =
        with_retries([&] { return dead.receive({.max_messages = 100, .wait = 1s}); }).value();
    if (deliveries.empty()) continue;
    std::string lines;
    for (const auto& delivery : deliveries) lines += number_line(number_of(delivery));
    dead_lettered.append(lines);
    // A message that this fails to delete is received again.
    with_retries([&] { return dead.erase(deliveries); }).value();
  }
}

}  // namespace

peerq::QueueDeclaration queue_options() {
  return {.max_messages = queue_capacity,
          .overflow = peerq::Overflow::block,
          .visibility_timeout = visibility_timeout,
          .max_receives = attempts_max,
          .dead_letter_queue = dead_letter_queue_name};
}

std::chrono::milliseconds send_records(const peerq::Queue& queue, const Workspace& workspace,
                                       std::chrono::milliseconds time) {
  Producer producer(queue, workspace, time);
  std::vector<std::future<void>> running;
  for (std::size_t i = 0; i < producers; ++i) {
    running.push_back(std::async(std::launch::async, [&] { producer.run(); }));
  }
  for (auto& thread : running) thread.get();
  return producer.longest_gap();
}

peerq::Consumer start_processing(const peerq::Queue& queue, const Workspace& workspace) {
  return {queue,
          {.concurrency = consumers, .prefetch = 2 * consumers},
          [handler = std::make_shared<Handler>(workspace)](const peerq::Delivery& delivery) {
            return (*handler)(delivery);
          }};
}

void finish_processing(peerq::Consumer& consumer, const peerq::Queue& queue, const peerq::Queue& dead,
                       const Workspace& workspace) {
  while (!is_empty(queue)) {
    consumer.status().value();  // throws if the consumer has failed
    std::this_thread::sleep_for(20ms);
  }
  consumer.stop();
  drain_dead_letters(dead, workspace);
}

void await_processing(const peerq::Queue& queue, const peerq::Queue& dead, const Workspace& workspace) {
  while (!is_empty(queue)) std::this_thread::sleep_for(20ms);
  drain_dead_letters(dead, workspace);
}

}  // namespace demo
