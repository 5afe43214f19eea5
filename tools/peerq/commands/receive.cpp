// peerq receive. A message is deleted only after it has been written out. One that peerq cancel --running has
// removed meanwhile is still printed. Once the reader of its pipe has gone, the command waits at most 2 s for
// the server.

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <future>
#include <iostream>
#include <optional>
#include <span>
#include <string>
#include <thread>

#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/files.hpp"
#include "tools/peerq/input/options.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

/// Standard output for `receive`, which must know whether a message has arrived before it deletes it.
/// A successful write to a pipe proves nothing, because the kernel discards the buffer when the reader exits.
/// So this class puts one message at a time into a pipe, and reports it as written when the pipe is empty.
/// Some shells and Node.js make their pipes of local sockets, which are treated alike.
class MessageOutput {
 public:
  using Clock = std::chrono::steady_clock;
  enum class State : std::uint8_t { written, pending, closed };

  /// With `await_reader` false, a pipe is treated like a file.
  explicit MessageOutput(bool await_reader);

  /// Starts the next message. The previous one must have been written.
  void begin(std::string text);
  /// Continues with the message until `deadline`, but tries at least once. Throws `Failure` if a write fails.
  State advance(Clock::time_point deadline);
  /// Makes what was written durable, if the output is a file. Throws `Failure`.
  void sync() const;

  bool awaits_reader() const noexcept { return awaits_reader_; }
  /// Whether the reader of the pipe has taken any of what was written.
  bool reader_has_started() const;
  /// Whether this is a pipe or socket, whose reader can go away.
  bool can_close() const noexcept { return can_close_; }
  bool is_closed() const;

 private:
  State write_rest(Clock::time_point deadline);
  /// How much of the rest can be written without blocking, once `poll` has reported POLLOUT.
  std::size_t next_write_size() const;
  /// For a socket it includes the kernel's overhead, and counts a write until all of it has been read.
  std::uint64_t unread_bytes() const;

  bool is_local_socket_ = false;
  bool is_file_ = false;
  bool can_close_ = false;
  bool awaits_reader_ = false;
  std::string text_;
  /// How much of `text_` the kernel has accepted.
  std::size_t offset_ = 0;
  /// How much of the earlier messages it has accepted.
  std::uint64_t earlier_bytes_ = 0;
};

[[noreturn]] void fail_standard_output() {
  throw Failure{{errc::storage_full,
                 fmt::format("cannot write to standard output: {}; the remaining messages stay in the queue",
                             std::strerror(errno))},
                true};
}

/// The events that occur on standard output within `wait`.
int poll_standard_output(short events, Milliseconds wait) {
  pollfd output{.fd = STDOUT_FILENO, .events = events, .revents = 0};
  const int ms = static_cast<int>(std::max<std::int64_t>(wait.count(), 0));
  return ::poll(&output, 1, ms) == 1 ? output.revents : 0;
}

bool output_is_local_socket() {
  int domain = 0;
  socklen_t size = sizeof domain;
  return ::getsockopt(STDOUT_FILENO, SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 && domain == AF_UNIX;
}

std::uint64_t MessageOutput::unread_bytes() const {
  int unread = 0;
  if (::ioctl(STDOUT_FILENO, is_local_socket_ ? TIOCOUTQ : FIONREAD, &unread) != 0) fail_standard_output();
  return static_cast<std::uint64_t>(unread);
}

MessageOutput::MessageOutput(bool await_reader) {
  (void)std::signal(SIGPIPE, SIG_IGN);
  struct stat status{};
  if (::fstat(STDOUT_FILENO, &status) != 0) fail_standard_output();
  is_file_ = S_ISREG(status.st_mode);
  can_close_ = S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode);
  is_local_socket_ = output_is_local_socket();
  awaits_reader_ = await_reader && (S_ISFIFO(status.st_mode) || is_local_socket_);
}

void MessageOutput::begin(std::string text) {
  text_ = std::move(text);
  earlier_bytes_ += offset_;
  offset_ = 0;
}

bool MessageOutput::reader_has_started() const { return earlier_bytes_ != 0 || unread_bytes() < offset_; }

bool MessageOutput::is_closed() const {
  return can_close_ && (poll_standard_output(0, Milliseconds(0)) & (POLLERR | POLLHUP)) != 0;
}

std::size_t MessageOutput::next_write_size() const {
  const std::size_t left = text_.size() - offset_;
  if (is_file_ || left <= PIPE_BUF) return left;
  // Any pipe then takes PIPE_BUF bytes, and an empty one its whole capacity.
  const int capacity = ::fcntl(STDOUT_FILENO, F_GETPIPE_SZ);
  const bool is_empty_pipe = capacity > 0 && unread_bytes() == 0;
  return is_empty_pipe ? std::min(left, static_cast<std::size_t>(capacity)) : PIPE_BUF;
}

MessageOutput::State MessageOutput::write_rest(Clock::time_point deadline) {
  while (offset_ < text_.size()) {
    if (!is_file_ &&
        poll_standard_output(POLLOUT, std::chrono::ceil<Milliseconds>(deadline - Clock::now())) == 0)
      return State::pending;
    const ssize_t accepted = ::write(STDOUT_FILENO, text_.data() + offset_, next_write_size());
    if (accepted >= 0)
      offset_ += static_cast<std::size_t>(accepted);
    else if (errno == EPIPE || errno == ECONNRESET)
      return State::closed;
    else if (errno != EINTR && errno != EAGAIN)
      fail_standard_output();
  }
  return State::written;
}

MessageOutput::State MessageOutput::advance(Clock::time_point deadline) {
  using namespace std::chrono_literals;
  if (const State state = write_rest(deadline); state != State::written || !awaits_reader_) return state;
  // No event reports that a pipe has become empty, so poll, less often the longer it takes.
  for (const auto start = Clock::now();;) {
    const bool closed = is_closed();  // first, or a reader that reads and exits in between would be missed
    if (unread_bytes() == 0) {
      // A socket that is closed with unread data is emptied too, but it reports an error first.
      const bool is_reset = is_local_socket_ && (poll_standard_output(0, Milliseconds(0)) & POLLERR) != 0;
      return is_reset ? State::closed : State::written;
    }
    if (closed) return State::closed;
    const auto now = Clock::now();
    if (now >= deadline) return State::pending;
    if (now - start < 200us)
      std::this_thread::yield();
    else
      std::this_thread::sleep_for(std::min<Clock::duration>((now - start) / 4, 20ms));
  }
}

void MessageOutput::sync() const {
  if (is_file_ && ::fdatasync(STDOUT_FILENO) != 0 && errno != EINVAL) fail_standard_output();
}

struct ReceiveArguments {
  /// Unset: one message. With --follow it limits each batch, not the total.
  std::optional<std::uint64_t> count;
  bool follow = false;
  bool keep = false;
  Milliseconds wait{0};
  /// Unset: the queue's.
  std::optional<std::int64_t> visibility_ms;
  std::string directory;
};

/// If `file` is not empty, it holds the body.
Json delivery_as_json(const Delivery& delivery, const std::string& file) {
  Json out{{"id", to_string(delivery.id())},
           {"receipt", delivery.receipt()},
           {"receive_count", delivery.receive_count()}};
  put_time_point(out, "sent_at", delivery.sent_at());
  out["priority"] = delivery.priority();
  if (!delivery.reply_to().empty()) put_bytes(out, "reply_to", delivery.reply_to());
  if (!delivery.correlation_id().empty()) put_bytes(out, "correlation_id", delivery.correlation_id());
  if (!delivery.group_id().empty()) put_bytes(out, "group_id", delivery.group_id());
  put_attributes(out, delivery.attributes());
  put_failures(out, delivery.failure());
  if (file.empty())
    put_bytes(out, "body", delivery.body());
  else
    out["file"] = file;
  return out;
}

[[noreturn]] void fail_to_save(const std::string& path, int error) {
  fail_with(errc::storage_full, fmt::format("cannot write {}: {}", path, std::strerror(error)));
}

/// A file of that name, as from an earlier delivery, is replaced and not reused: others may be able to read
/// it.
std::string save_body(const Delivery& delivery, const std::string& directory) {
  std::string path = std::filesystem::path(directory) / to_string(delivery.id());
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) fail_to_save(path, errno);
  const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) fail_to_save(path, errno);
  int error = write_all(file, delivery.body());
  if (error == 0 && ::fsync(file) != 0) error = errno;
  ::close(file);
  if (error != 0) fail_to_save(path, error);
  return path;
}

/// Says why a receive got nothing, as far as the statistics tell and the user may read them.
std::string why_nothing_was_received(const Queue& queue) {
  const auto now = queue.statistics();
  if (!now) return {};
  if (now->paused) return ": the queue is paused";
  if (now->ready + now->delayed + now->in_flight + now->parked == 0) return ": the queue is empty";
  if (now->window_closed) return ": its delivery window is closed";
  if (now->at_in_flight_cap) return ": it has reached --max-in-flight";
  if (now->at_rate_limit) return ": it has reached its --rate";
  return fmt::format(": {} delayed, {} in flight, {} parked, {} held by their group", now->delayed,
                     now->in_flight, now->parked, now->held);
}

/// Moves messages from a queue to standard output.
class MessagePrinter {
 public:
  MessagePrinter(const ReceiveArguments& wanted, const Common& common, Reached& service, Queue queue)
      : wanted_(wanted),
        common_(common),
        service_(service),
        queue_(std::move(queue)),
        output_(!wanted.keep),
        limit_(wanted.follow ? UINT64_MAX : wanted.count.value_or(1)),
        batch_size_(output_.awaits_reader() ? 1 : blind_batch_size) {}

  void run() {
    if (limit_ == 0) fail_with(errc::message_not_found, "no message was received: --count is 0");
    if (wanted_.follow && wanted_.wait.count() != 0) warn(common_, "--wait has no effect with --follow");
    while (!closed_ && written_ < limit_) {
      const std::vector<Delivery> batch = next_batch();
      if (batch.empty()) break;
      print_batch(batch);
    }
    // A reader that leaves when it has seen enough, as `head` does, is no error.
    if (written_ != 0) return;
    if (closed_)
      throw Failure{{errc::closed, "standard output was closed early; no message was deleted"}, true};
    fail_with(errc::message_not_found, fmt::format("no message is available in queue {}{}", queue_.name(),
                                                   why_nothing_was_received(queue_)));
  }

 private:
  using Clock = MessageOutput::Clock;
  using State = MessageOutput::State;

  /// The size of a batch while nothing is known about the speed of the output.
  static constexpr std::uint64_t blind_batch_size = 100;
  /// How long a slow reader may hold up a batch before the rest of it is released for other consumers.
  static constexpr Milliseconds batch_time{200};

  /// Calls `start` with a completion handler, and waits for the result. Returns nothing if the reader has
  /// gone and the server does not answer in time, so that the pipeline ends even without a server.
  template <class Item, class Start>
  std::optional<Result<std::vector<Item>>> await_call(Start start) {
    std::promise<Result<std::vector<Item>>> promise;
    auto future = promise.get_future();
    start([answer = std::move(promise)](Result<std::vector<Item>> result) mutable {
      answer.set_value(std::move(result));
    });
    while (output_.can_close() && future.wait_for(batch_time) != std::future_status::ready) {
      if (!give_up_at_ && output_.is_closed())
        give_up_at_ = Clock::now() - batch_time + limits::settlement_patience;
      if (give_up_at_ && Clock::now() >= *give_up_at_) {
        service_.give_up_on_server();
        return std::nullopt;
      }
    }
    return future.get();
  }

  /// Empty when the wait is over or the output was closed.
  std::vector<Delivery> next_batch() {
    std::uint64_t count = std::min(batch_size_, limit_ - written_);
    if (wanted_.count && *wanted_.count != 0) count = std::min(count, *wanted_.count);
    ReceiveOptions options{.max_messages = static_cast<std::uint32_t>(count)};
    if (wanted_.visibility_ms) options.visibility_timeout = Milliseconds(*wanted_.visibility_ms);
    const Milliseconds slice = output_.can_close() ? std::chrono::seconds(1) : std::chrono::hours(1);
    for (Milliseconds left = wanted_.wait;; left -= wanted_.follow ? Milliseconds(0) : options.wait) {
      closed_ = output_.is_closed();
      if (closed_) return {};
      options.wait = wanted_.follow ? slice : std::min(slice, left);
      auto received = await_call<Delivery>(
          [&](auto answer) { queue_.receive_async(options, std::move(answer), RunOn::any_thread); });
      closed_ = !received;
      if (closed_) return {};
      auto batch = need(std::move(*received));
      if (!batch.empty() || (!wanted_.follow && left <= slice)) return batch;
    }
  }

  std::string text_for(const Delivery& delivery) const {
    const std::string file = wanted_.directory.empty() ? "" : save_body(delivery, wanted_.directory);
    if (common_.json) return json_text(delivery_as_json(delivery, file)) + '\n';
    if (!file.empty()) return file + '\n';
    return body_for_output(delivery.body()) + '\n';
  }

  void print_batch(std::span<const Delivery> batch) {
    const auto deadline = Clock::now() + batch_time;
    std::size_t done = 0;
    State state = State::written;
    try {
      for (; done < batch.size(); ++done) {
        output_.begin(text_for(batch[done]));
        do state = output_.advance(wanted_.keep ? Clock::now() + batch_time : deadline);
        while (state == State::pending && wanted_.keep);
        if (state != State::written) break;
        if (wanted_.keep && !common_.json) std::cerr << "receipt " << batch[done].receipt() << '\n';
      }
    } catch (const Failure&) {
      settle(batch.first(done), batch.subspan(done));
      throw;
    }
    closed_ = state == State::closed;
    if (state != State::pending) {
      adapt_batch_size(/*was_quick=*/Clock::now() < deadline);
      settle(batch.first(done), batch.subspan(done));
      return;
    }
    settle(batch.first(done), batch.subspan(done + 1));
    batch_size_ = std::max<std::uint64_t>(done / 2, 1);
    finish_slowly(batch.subspan(done, 1));
  }

  /// A batch can be slow without a reader, as with --to-dir, and its leases are not extended meanwhile.
  void adapt_batch_size(bool was_quick) {
    // With --keep, the pipe's buffer hides the reader's speed, and no message is released.
    const bool is_blind = wanted_.keep && output_.can_close();
    batch_size_ = std::clamp<std::uint64_t>(was_quick ? 2 * batch_size_ : batch_size_ / 2, 1,
                                            is_blind ? blind_batch_size : limits::receive_messages_max);
  }

  /// Waits for a slow reader to take the message that was begun, and extends its lease meanwhile. A parent
  /// process may read only after this one has exited, so without --follow the reader must start in time.
  void finish_slowly(std::span<const Delivery> one) {
    const Milliseconds lease = std::max(one[0].lease_left(), Milliseconds(3'000));
    const Milliseconds reader_time = common_.timeout.value_or(limits::timeout_default);
    const auto give_up = Clock::now() + reader_time;
    State state = State::pending;
    while (state == State::pending) {
      if (one[0].lease_left() < lease / 2) {  // the delete reports a lost lease
        await_call<Result<Extended>>(
            [&](auto answer) { queue_.extend_async(one, lease, std::move(answer), RunOn::any_thread); });
      }
      if (!wanted_.follow && output_.awaits_reader() && Clock::now() >= give_up &&
          !output_.reader_has_started() && !output_.is_closed()) {
        settle({}, one);
        throw Failure{{errc::timeout,
                       "nothing has read the output within --timeout, so no message was deleted; read "
                       "it while the command runs, or write it to a file"},
                      true};
      }
      state = output_.advance(Clock::now() + batch_time);
    }
    closed_ = state == State::closed;
    if (closed_)
      settle({}, one);
    else
      settle(one, {});
  }

  void settle(std::span<const Delivery> written, std::span<const Delivery> unwritten) {
    if (!unwritten.empty()) {  // if this fails, their leases expire
      await_call<Result<Returned>>(
          [&](auto answer) { queue_.release_unseen_async(unwritten, std::move(answer), RunOn::any_thread); });
    }
    written_ += written.size();
    if (written.empty() || wanted_.keep) return;
    if (const int error = wanted_.directory.empty() ? 0 : sync_path(wanted_.directory))
      fail_to_save(wanted_.directory, error);
    output_.sync();
    auto results = await_call<Result<Deleted>>(
        [&](auto answer) { queue_.erase_async(written, std::move(answer), RunOn::any_thread); });
    if (!results) {
      return warn(common_, fmt::format("the delete of {} got no answer, so there may be another delivery",
                                       count_with_noun(written.size(), "printed message")));
    }
    for (auto& deleted : need(std::move(*results))) need(std::move(deleted));
    static const bool redirected = !output_.can_close() && ::isatty(STDOUT_FILENO) == 0;
    if (redirected) show_progress(fmt::format("received {}", written_));
  }

  const ReceiveArguments& wanted_;
  const Common& common_;
  Reached& service_;
  Queue queue_;
  MessageOutput output_;
  const std::uint64_t limit_;
  /// Follows the speed of the reader, so that few messages are leased ahead of it.
  std::uint64_t batch_size_;
  std::uint64_t written_ = 0;
  bool closed_ = false;
  /// Set when a call is found waiting after the reader has gone.
  std::optional<Clock::time_point> give_up_at_;
};

}  // namespace

void add_receive(CLI::App& app, const Common& common) {
  auto wanted = std::make_shared<ReceiveArguments>();
  auto* command =
      add_queue_command(app, "receive", "Print messages and delete them once they are written out", common,
                        [wanted, &common](Reached& service, const Queue& queue) {
                          if (wanted->visibility_ms == 0) {
                            refuse_usage(
                                "--visibility-timeout must be at least 1ms; peerq peek shows "
                                "messages without hiding or deleting them");
                          }
                          MessagePrinter(*wanted, common, service, queue).run();
                          end_progress();
                        });
  command->add_option("-n,--count", wanted->count,
                      "Receive up to this many messages (default: 1); with --follow, per batch");
  command->add_flag("--follow", wanted->follow, "Keep receiving until interrupted or the output is closed");
  add_time(*command, "-w,--wait", wanted->wait, "Wait this long for each next message");
  command->add_flag("--keep", wanted->keep,
                    "Do not delete; print receipts for delete, fail, nack, release, reject and extend");
  take_time(command->add_option("--visibility-timeout", wanted->visibility_ms,
                                "Hide the messages from other consumers this long (default: the queue's)"));
  command
      ->add_option("-o,--to-dir", wanted->directory,
                   "Write each body to a private file in this directory, and print the file's name")
      ->check(CLI::ExistingDirectory);
  examples(command, {"peerq receive orders", "peerq receive orders --count 10 --wait 30s",
                     "peerq receive orders --follow --json", "peerq receive orders --keep"});
}

}  // namespace peerq::tool
