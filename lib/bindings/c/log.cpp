#include "bindings/c/log.hpp"

#include <fmt/format.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <mutex>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "api/monitoring/default_log.hpp"
#include "bindings/c/records.hpp"
#include "os/descriptor.hpp"
#include "os/descriptors.hpp"
#include "peerq/base/input.hpp"
#include "peerq/detail/log_support.hpp"

namespace peerq::c {

/// The unread lines of a log. Its handle and the services that write to it share it. **Thread** any.
class LogBuffer {
 public:
  /// **Errors** throws limit_exceeded.
  explicit LogBuffer(LogLevel lowest)
      : lowest_(lowest), descriptor_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    if (descriptor_) return;
    refuse(errc::limit_exceeded,
           "the descriptor of a log cannot be created: " + std::generic_category().message(errno));
  }

  /// A forked child must not use it: the mutex may be locked, and the descriptor would wake the parent.
  bool is_inherited() const noexcept { return owner_ != os::process_id(); }
  bool wants(LogLevel level) const noexcept { return level >= lowest_ && !is_inherited(); }
  int descriptor() const noexcept { return descriptor_.number(); }

  /// When the buffer is full, it keeps the older lines, since they tend to name the cause.
  void add(LogLevel level, std::string text, const std::string& source) {
    Line line{level, std::move(text), source, std::chrono::system_clock::now()};
    const std::lock_guard lock(mutex_);
    if (!descriptor_) return;
    if (lines_.size() == unread_lines_max) {
      ++dropped_;
      return;
    }
    lines_.push_back(std::move(line));
    if (lines_.size() == 1) ::eventfd_write(descriptor(), 1);
  }

  void count_services(int change) {
    const std::lock_guard lock(mutex_);
    services_ += change;
    if (services_ == 0 && descriptor_) ::eventfd_write(descriptor(), 1);
  }

  void take(const RecordWriter& out) {
    std::unique_lock lock(mutex_);
    out.put("dropped", std::exchange(dropped_, 0U));
    out.put("services", services_);
    const std::vector<Line> lines = std::exchange(lines_, {});
    eventfd_t signals = 0;
    ::eventfd_read(descriptor(), &signals);
    lock.unlock();
    for (const Line& line : lines) {
      const RecordWriter item = out.add_item("lines");
      item.put("level", name_of(line.level));
      item.put("text", line.text);
      item.put("at", line.at);
      item.put("source", line.source);
    }
  }

  void close() {
    const std::lock_guard lock(mutex_);
    descriptor_ = os::Descriptor();
    lines_.clear();
  }

 private:
  struct Line {
    LogLevel level;
    std::string text;
    std::string source;
    std::chrono::system_clock::time_point at;
  };

  static constexpr std::size_t unread_lines_max = 1'000;

  const pid_t owner_ = os::process_id();
  const LogLevel lowest_;
  /// Guards the fields below. Nothing waits while it is held.
  std::mutex mutex_;
  /// Readable while there are lines. It changes only when the handle is freed, which closes it.
  os::Descriptor descriptor_;
  std::vector<Line> lines_;
  std::uint64_t dropped_ = 0;
  int services_ = 0;
};

namespace {

struct LogHandle : HandleOf<peerq_log, Tag::log> {
  explicit LogHandle(LogLevel lowest) : buffer(std::make_shared<LogBuffer>(lowest)) {}
  ~LogHandle() { buffer->close(); }

  const std::shared_ptr<LogBuffer> buffer;
};

/// Text from a user must not begin a line of its own, or control a terminal.
std::string without_controls(std::string_view line) {
  std::string text(line);
  const auto is_control = [](unsigned char c) { return c < ' ' || c == 0x7f; };
  std::ranges::replace_if(text, is_control, ' ');
  return text;
}

class LineObserver final : public Observer {
 public:
  /// Lines from the level `printed` on go to standard error. `buffer` may be null.
  LineObserver(std::optional<LogLevel> printed, std::shared_ptr<LogBuffer> buffer, std::string source)
      : printed_(printed), buffer_(std::move(buffer)), source_(std::move(source)) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    guarded(nullptr, [&] {
      if (buffer_ != nullptr && buffer_->wants(level)) buffer_->add(level, without_controls(line), source_);
      if (!printed_ || level < *printed_) return;
      detail::write_stderr_line(fmt::format("peerq: {}: {}", name_of(level), without_controls(line)));
    });
  }

  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    detail::log_silent_event(*this, event);
  }

 private:
  const std::optional<LogLevel> printed_;
  const std::shared_ptr<LogBuffer> buffer_;
  const std::string source_;
};

Result<LogLevel> read_log_level(std::string_view text) {
  const auto index = detail::input::read_word(text, {"debug", "info", "warning", "error"});
  if (!index) return index.error();
  return static_cast<LogLevel>(*index);
}

}  // namespace

ServiceLog::ServiceLog(const peerq_options* options, std::string_view source)
    : source_(without_controls(source)) {
  if (options != nullptr) buffer_ = use_handle<OptionsHandle>(options, "options").log;
  if (buffer_ == nullptr) return;
  if (buffer_->is_inherited())
    refuse(errc::forked, "the options name a log of the parent process; set a new one");
  buffer_->count_services(1);
}

ServiceLog::~ServiceLog() {
  if (buffer_ != nullptr) buffer_->count_services(-1);
}

std::shared_ptr<Observer> ServiceLog::make_observer(OptionReader& in) const {
  std::optional<LogLevel> printed;
  const std::string* const given = in.value("log");
  if (given != nullptr && !detail::input::is_none(*given))
    printed = OptionReader::named("log", read_log_level(*given));
  if (given == nullptr && buffer_ == nullptr) return nullptr;
  return std::make_shared<LineObserver>(printed, buffer_, source_);
}

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_log_new(const peerq_options* options, peerq_log** log, peerq_error** error) {
  return returning(log, "log", error, [&] {
    OptionReader in(options);
    const LogLevel lowest = in.parsed("level", read_log_level).value_or(LogLevel::warning);
    in.finish("a log");
    os::reserve_standard_descriptors();
    return std::make_unique<LogHandle>(lowest);
  });
}

int peerq_options_set_log(peerq_options* options, peerq_log* log, peerq_error** error) {
  return guarded(error, [&] {
    auto& to = use_handle<OptionsHandle>(options, "options");
    to.log = use_handle<LogHandle>(log, "log").buffer;
  });
}

int peerq_log_fd(const peerq_log* log) {
  const auto* const found = find_handle<LogHandle>(log);
  return found == nullptr || found->is_inherited() ? -1 : found->buffer->descriptor();
}

int peerq_log_read(peerq_log* log, peerq_record** lines, peerq_error** error) {
  return returning(lines, "lines", error, [&] {
    auto record = std::make_unique<RecordHandle>();
    use_handle<LogHandle>(log, "log").buffer->take(RecordWriter(*record));
    return record;
  });
}

int peerq_log_print(const char* level, const char* text, peerq_error** error) {
  return guarded(error, [&] {
    if (level == nullptr) refuse_argument("level", "is null");
    if (text == nullptr) refuse_argument("text", "is null");
    const LogLevel read = OptionReader::named("level", read_log_level(level));
    if (read >= LogLevel::warning) detail::print_log_entry(read, text);
  });
}

void peerq_log_free(peerq_log* log) { free_handle<LogHandle>(log); }
