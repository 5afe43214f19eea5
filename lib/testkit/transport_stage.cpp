#include "testkit/transport_stage.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstring>

namespace peerq::testkit::stage {

namespace {

using Clock = std::chrono::steady_clock;

constexpr auto patience = std::chrono::seconds(20);
/// For what is waited for and is no event of a handler.
constexpr auto look_interval = std::chrono::milliseconds(1);

/// The handler of every connection of the suite.
class Recorder final : public port::ConnectionHandler {
 public:
  Recorder(std::shared_ptr<Watch> watch, std::shared_ptr<Record> record, Reactions reactions)
      : watch_(std::move(watch)), record_(std::move(record)), reactions_(std::move(reactions)) {}
  ~Recorder() override {
    reactions_ = {};
    watch_->note([&] { record_->released = true; });
  }

  /// Held around `dial`, so that the connection is known before the first call looks for it.
  std::mutex& dialling() noexcept { return dialling_; }
  void set_connection(const std::shared_ptr<port::Connection>& connection) { connection_ = connection; }

  void on_open() override {
    const Call call(*this);
    watch_->note([&] {
      rule(!record_->open, "on_open was called twice");
      rule(!record_->end, "on_open was called after on_end");
    });
    react(reactions_.on_open);
    watch_->note([&] { record_->open = true; });  // a waiter finds the reaction complete
  }

  void on_frame(SharedBytes frame) override {
    const Call call(*this);
    watch_->note([&] {
      rule(record_->open && !record_->end, "on_frame was called before on_open or after on_end");
      rule(!record_->paused, "on_frame was called while reading was paused");
      rule(!frame.empty(), "an empty frame was delivered");
      const auto place = reinterpret_cast<std::uintptr_t>(frame.bytes().data());
      rule(place % 8 == 0, "a frame is not 8-byte aligned");
      ++record_->frames_count;
      if (reactions_.keeps_frames) record_->frames.push_back(frame);
    });
    react(reactions_.on_frame, frame);
  }

  void on_writable() override {
    const Call call(*this);
    watch_->note([&] {
      rule(record_->open && !record_->end, "on_writable was called before on_open or after on_end");
      ++record_->writable_count;
    });
  }

  void on_end(const Error& why) override {
    const Call call(*this);
    watch_->note([&] {
      rule(!record_->end, "on_end was called twice");
      rule(why.code != errc::ok, "on_end was called without an error");
      record_->end = why;
    });
    if (reactions_.on_end) reactions_.on_end();
  }

 private:
  /// One call; sees that there is no other.
  class Call {
   public:
    explicit Call(Recorder& recorder) : recorder_(recorder) {
      if (recorder_.inside_.exchange(true)) recorder_.watch_->broken("two calls of one handler overlap");
    }
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() { recorder_.inside_.store(false); }

   private:
    Recorder& recorder_;
  };

  /// Under the lock.
  void rule(bool holds, const char* otherwise) const {
    if (!holds && watch_->blame.empty()) watch_->blame = otherwise;
  }

  template <class Reaction, class... Arguments>
  void react(const Reaction& reaction, const Arguments&... arguments) {
    if (!reaction) return;
    std::unique_lock lock(dialling_);
    const auto connection = connection_.lock();
    lock.unlock();
    if (connection != nullptr) reaction(*connection, arguments...);
  }

  std::shared_ptr<Watch> watch_;
  std::shared_ptr<Record> record_;
  Reactions reactions_;
  std::mutex dialling_;
  std::weak_ptr<port::Connection> connection_;
  std::atomic<bool> inside_{false};
};

}  // namespace

Stage::~Stage() {
  cancel_all();
  hosts_.clear();
}

std::shared_ptr<Record> Stage::new_record() { return records_.emplace_back(std::make_shared<Record>()); }

std::shared_ptr<Host> Stage::listen(HostOptions options, const std::string& address) {
  auto host = std::make_shared<Host>();
  auto accept =
      [this, watch = watch_, weak = std::weak_ptr(host), accepts = std::move(options.accepts),
       reactions = std::move(options.reactions)](
          std::shared_ptr<port::Connection> connection) -> std::shared_ptr<port::ConnectionHandler> {
    if (accepts && !accepts()) return nullptr;
    const std::lock_guard lock(watch->mutex);
    const auto owner = weak.lock();
    if (owner == nullptr) return nullptr;
    const auto record = new_record();
    connections_.push_back(connection);
    auto recorder = std::make_shared<Recorder>(watch, record, reactions);
    recorder->set_connection(connection);
    owner->accepted.push_back({std::move(connection), record});
    return recorder;
  };
  auto listener = subject().listening().listen(address.empty() ? subject().address() : address,
                                               options.listen, std::move(accept));
  if (!listener) throw CaseFailed{"listen: " + listener.error().text()};
  host->listener = std::move(*listener);
  hosts_.push_back(host);
  return host;
}

End Stage::dial(const std::string& address, Reactions reactions, const port::DialOptions& options) {
  End end;
  end.record = look([&] { return new_record(); });
  const auto recorder = std::make_shared<Recorder>(watch_, end.record, std::move(reactions));
  {
    const std::lock_guard lock(recorder->dialling());
    end.connection = subject().dialling().dial(address, options, recorder);
    recorder->set_connection(end.connection);
  }
  expect(end.connection != nullptr, "dial returned no connection");
  look([&] { connections_.push_back(end.connection); });
  return end;
}

End Stage::accepted(Host& host) {
  End end;
  wait("a connection to be accepted", [&] { return host.accepted.size() > host.taken; });
  look([&] { end = std::move(host.accepted[host.taken++]); });
  wait_for_open(end);
  return end;
}

std::pair<End, End> Stage::connect(HostOptions host_options, Reactions reactions,
                                   const port::DialOptions& dial_options) {
  const auto host = listen(std::move(host_options));
  End dialled = dial(host->address(), std::move(reactions), dial_options);
  End other = accepted(*host);
  wait_for_open(dialled);
  return {std::move(dialled), std::move(other)};
}

void Stage::wait(std::string_view what, const std::function<bool()>& reached) {
  std::unique_lock lock(watch_->mutex);
  std::uint64_t events = watch_->events;
  auto give_up = Clock::now() + patience;
  while (true) {
    if (!watch_->blame.empty()) throw CaseFailed{watch_->blame};
    if (reached()) return;
    if (events != watch_->events) {
      events = watch_->events;
      give_up = Clock::now() + patience;
    }
    if (Clock::now() > give_up) throw CaseFailed{"timed out waiting for " + std::string(what)};
    watch_->changed.wait_for(lock, look_interval);
  }
}

void Stage::wait_for_open(const End& end) {
  wait("on_open", [&] {
    if (end.record->end && !end.record->open) {
      throw CaseFailed{"the connection ended before it opened: " + end.record->end->text()};
    }
    return end.record->open;
  });
}

void Stage::wait_for_frames(const End& end, std::size_t count) {
  wait(std::to_string(count) + " frames", [&] {
    const Record& record = *end.record;
    if (record.frames_count < count && record.end) {
      throw CaseFailed{std::to_string(record.frames_count) + " frames arrived instead of " +
                       std::to_string(count) + ", then: " + record.end->text()};
    }
    return record.frames_count >= count;
  });
}

void Stage::wait_for_end(const End& end, std::initializer_list<errc> expected) {
  wait("on_end", [&] { return end.record->end.has_value(); });
  look([&] {
    if (std::ranges::find(expected, end.record->end->code) != expected.end()) return;
    std::string text = "ended with ";
    text.append(end.record->end->text()).append("; expected:");
    for (const errc code : expected) text.append(" ").append(name_of(code));
    throw CaseFailed{text};
  });
}

void Stage::cancel_all() {
  for (const auto& weak : look([&] { return std::exchange(connections_, {}); })) {
    if (const auto connection = weak.lock()) connection->cancel();
  }
}

void Stage::finish() {
  for (const auto& host : hosts_) host->listener.reset();
  cancel_all();
  wait("every handler to receive on_end", [&] {
    return std::all_of(records_.begin(), records_.end(),
                       [](const auto& record) { return record->end || record->released; });
  });
  for (const auto& host : hosts_) look([&] { return std::exchange(host->accepted, {}); });
  wait("every handler to be released", [&] {
    return std::all_of(records_.begin(), records_.end(), [](const auto& record) { return record->released; });
  });
  look([&] {
    for (const auto& record : records_) expect(record->end.has_value(), "a handler never received on_end");
  });
  hosts_.clear();
  subject_.reset();
  expect(watch_->blame.empty(), watch_->blame);
}

void send(const End& end, std::span<const SharedBytes> parts) {
  const auto sent = end->send(parts);
  if (!sent) throw CaseFailed{"send: " + sent.error().text()};
}

HostOptions sleeping_reader(std::size_t frame_bytes_max) {
  const auto pause = [frame_bytes_max](port::Connection& connection) {
    connection.allow_frames(frame_bytes_max);
    connection.pause_reading();
  };
  return {.reactions = {.on_open = pause, .keeps_frames = false}};
}

SharedBytes pattern(std::size_t size, std::uint64_t seed) {
  auto [shared, room] = SharedBytes::allocate(size);
  std::uint64_t word = seed * 0x9e3779b97f4a7c15 + size;
  for (std::size_t at = 0; at < size; at += sizeof word) {
    word = word * 6364136223846793005 + 1442695040888963407;
    std::memcpy(room.data() + at, &word, std::min(sizeof word, size - at));
  }
  return shared;
}

bool is_pattern(Bytes bytes, std::uint64_t seed) { return equal(pattern(bytes.size(), seed).bytes(), bytes); }

}  // namespace peerq::testkit::stage
