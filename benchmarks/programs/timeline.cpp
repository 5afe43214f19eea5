// A library for LD_PRELOAD that prints the timeline of a send of lone_sends.cpp or bare_sends.cpp at exit:
// the median time from the start of the send to the entry and the return of each system call.
//
// It wraps functions of the C library, because strace would take longer than the send. It therefore misses
// the calls that the C library makes itself, such as those of a contended mutex.
//
// Lines with different shares are medians of different sends. To compare the two programs, take the
// differences of the medians over 5,000 sends; they run one after the other, and the speed of the disk varies
// from second to second. Over TCP, both sides together make 15 system calls, and the bare program 12. The
// three extra ones are the check of the files, and one `epoll_ctl` on each side while another thread already
// has the work.

#include <dlfcn.h>
#include <linux/futex.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <map>
#include <span>
#include <string_view>
#include <tuple>
#include <vector>

#define PEERQ_INTERPOSE extern "C" __attribute__((visibility("default")))

namespace {

using Clock = std::chrono::steady_clock;

struct Thread {
  pid_t id = 0;
  std::array<char, 16> name{};

  auto operator<=>(const Thread&) const = default;
};

/// The texts are string literals.
struct Event {
  Thread thread;
  std::string_view call;
  std::string_view phase;

  auto operator<=>(const Event&) const = default;
};

struct Record {
  Event event;
  Clock::time_point time;
};

constexpr std::string_view boundary = "the send";

/// Events beyond these are dropped.
std::array<Record, 500'000> records;
std::atomic<std::size_t> record_count{0};

void record(std::string_view call, std::string_view phase) {
  thread_local Thread thread;
  // The first record is the start of the first send.
  if (record_count.load() == 0 && call != boundary) return;
  if (thread.id == 0) {
    thread.id = gettid();
    pthread_getname_np(pthread_self(), thread.name.data(), thread.name.size());
  }
  const std::size_t index = record_count.fetch_add(1);
  if (index < records.size()) records[index] = {{thread, call, phase}, Clock::now()};
}

template <class Function>
Function* original(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

template <class Function, class... Arguments>
auto recorded(std::string_view call, Function* function, Arguments... arguments) {
  record(call, "begins");
  const auto result = function(arguments...);
  record(call, "returns");
  return result;
}

/// Keeps the page faults of `records` out of the sends.
[[gnu::constructor]] void touch_records() { records.fill({}); }

/// The programs have joined their threads by now.
[[gnu::destructor]] void print_timeline() {
  const auto kept = std::span(records).first(std::min(record_count.load(), records.size()));
  if (kept.empty()) return;
  // An event that repeats within a send gets a line for each repetition.
  std::map<std::pair<Event, int>, std::vector<double>> times;
  std::map<Event, int> repetitions;
  Clock::time_point start = kept.front().time;
  std::size_t sends = 0;
  for (const auto& [event, time] : kept.subspan(1)) {
    const std::chrono::duration<double, std::micro> elapsed = time - start;
    times[{event, repetitions[event]++}].push_back(elapsed.count());
    if (event.call != boundary) continue;
    repetitions.clear();
    start = time;
    ++sends;
  }
  if (sends == 0) return;
  std::vector<std::tuple<double, std::size_t, Event>> lines;
  for (auto& [key, values] : times) {
    std::ranges::sort(values);
    const std::size_t percent = 100 * values.size() / sends;
    if (percent >= 20) lines.emplace_back(values[values.size() / 2], percent, key.first);
  }
  std::ranges::sort(lines);
  std::printf("%8s %6s  %-24s %s\n", "us", "sends", "thread", "event");
  for (const auto& [median, percent, event] : lines) {
    std::printf("%8.1f %4zu %%  %-8d %-15s %s %s\n", median, percent, event.thread.id,
                event.thread.name.data(), event.call.data(), event.phase.data());
  }
}

}  // namespace

PEERQ_INTERPOSE pid_t getppid() noexcept {
  static const pid_t parent = original<pid_t()>("getppid")();
  record(boundary, "returns");
  return parent;
}

/// Like the C library's own function, this passes six arguments on, however many the caller gave.
PEERQ_INTERPOSE long syscall(long number, ...) noexcept {
  static auto* const next = original<long(long, ...)>("syscall");
  std::array<long, 6> words{};
  va_list list;
  va_start(list, number);
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  std::string_view call = "syscall";
  if (number == SYS_futex) {
    const int operation = static_cast<int>(words[1]) & FUTEX_CMD_MASK;
    call = operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET ? "futex wait" : "futex wake";
  }
  return recorded(call, next, number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

PEERQ_INTERPOSE ssize_t pwrite(int file, const void* bytes, size_t size, off_t offset) {
  static auto* const next = original<ssize_t(int, const void*, size_t, off_t)>("pwrite");
  return recorded("pwrite", next, file, bytes, size, offset);
}

PEERQ_INTERPOSE int fdatasync(int file) {
  static auto* const next = original<int(int)>("fdatasync");
  return recorded("fdatasync", next, file);
}

PEERQ_INTERPOSE int statx(int folder, const char* path, int flags, unsigned mask,
                          struct statx* status) noexcept {
  static auto* const next = original<int(int, const char*, int, unsigned, struct statx*)>("statx");
  return recorded("statx", next, folder, path, flags, mask, status);
}

PEERQ_INTERPOSE ssize_t read(int file, void* bytes, size_t size) {
  static auto* const next = original<ssize_t(int, void*, size_t)>("read");
  return recorded("read", next, file, bytes, size);
}

PEERQ_INTERPOSE ssize_t send(int socket, const void* bytes, size_t size, int flags) {
  static auto* const next = original<ssize_t(int, const void*, size_t, int)>("send");
  return recorded("send", next, socket, bytes, size, flags);
}

PEERQ_INTERPOSE ssize_t sendmsg(int socket, const msghdr* message, int flags) {
  static auto* const next = original<ssize_t(int, const msghdr*, int)>("sendmsg");
  return recorded("sendmsg", next, socket, message, flags);
}

PEERQ_INTERPOSE ssize_t recv(int socket, void* bytes, size_t size, int flags) {
  static auto* const next = original<ssize_t(int, void*, size_t, int)>("recv");
  return recorded("recv", next, socket, bytes, size, flags);
}

PEERQ_INTERPOSE int epoll_wait(int epoll, epoll_event* events, int count, int timeout) {
  static auto* const next = original<int(int, epoll_event*, int, int)>("epoll_wait");
  return recorded("epoll_wait", next, epoll, events, count, timeout);
}

PEERQ_INTERPOSE int epoll_ctl(int epoll, int operation, int file, epoll_event* event) noexcept {
  static auto* const next = original<int(int, int, int, epoll_event*)>("epoll_ctl");
  return recorded("epoll_ctl", next, epoll, operation, file, event);
}

PEERQ_INTERPOSE int pthread_sigmask(int how, const sigset_t* mask, sigset_t* previous) noexcept {
  static auto* const next = original<int(int, const sigset_t*, sigset_t*)>("pthread_sigmask");
  return recorded("pthread_sigmask", next, how, mask, previous);
}
