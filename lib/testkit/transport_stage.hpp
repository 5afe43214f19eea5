#pragma once
// What the cases of the transports' conformance suite are written with: connections whose handlers write down
// what happens, and see to the rules that hold for all of them.

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/testkit/transport_conformance.hpp"

namespace peerq::testkit::stage {

/// Thrown by a case that has failed, and by nothing else.
struct CaseFailed {
  std::string text;
};

inline void expect(bool holds, std::string_view otherwise) {
  if (!holds) throw CaseFailed{std::string(otherwise)};
}

/// What a handler does besides writing down. Called without a lock; may do everything that a handler may.
struct Reactions {
  std::function<void(port::Connection&)> on_open = {};
  std::function<void(port::Connection&, const SharedBytes&)> on_frame = {};
  std::function<void()> on_end = {};
  /// Off where many frames come: they are counted only.
  bool keeps_frames = true;
};

/// What happened on one connection. Guarded by its stage's lock.
struct Record {
  bool open = false;
  std::optional<Error> end;
  /// The handler was destroyed.
  bool released = false;
  /// Set by the handler's own reaction, which has paused reading: no frame may come.
  bool paused = false;
  std::size_t frames_count = 0;
  std::size_t writable_count = 0;
  std::vector<SharedBytes> frames;
};

/// One end of a connection.
struct End {
  std::shared_ptr<port::Connection> connection;
  std::shared_ptr<Record> record;

  port::Connection* operator->() const noexcept { return connection.get(); }
};

/// Where a case listens.
struct Host {
  std::unique_ptr<port::Listener> listener;
  /// Guarded by the stage's lock.
  std::vector<End> accepted;
  std::size_t taken = 0;

  const std::string& address() const noexcept { return listener->address(); }
};

struct HostOptions {
  port::ListenOptions listen{};
  Reactions reactions{};
  /// Whether the next connection is accepted. Null = all are.
  std::function<bool()> accepts = {};
};

/// What the stage and its handlers share. A handler of a faulty transport may outlive the stage.
struct Watch {
  std::mutex mutex;
  std::condition_variable changed;
  /// Counts what happens, so that a wait can tell slow from stuck.
  std::uint64_t events = 0;
  /// The first rule that was broken; lets the case fail.
  std::string blame;

  template <class Change>
  void note(Change change) {
    {
      const std::lock_guard lock(mutex);
      ++events;
      change();
    }
    changed.notify_all();
  }
  void broken(std::string_view rule) {
    note([&] {
      if (blame.empty()) blame = rule;
    });
  }
};

/// A subject and everything that one case does with it.
/// **Thread** every member from any thread, but for the making and ending of the stage.
class Stage {
 public:
  explicit Stage(const TransportFactory& make) : subject_(make()) {}
  Stage(const Stage&) = delete;
  Stage& operator=(const Stage&) = delete;
  ~Stage();

  TransportSubject& subject() noexcept { return *subject_; }

  /// Listens at a free address, or at this one.
  std::shared_ptr<Host> listen(HostOptions options = {}, const std::string& address = {});
  End dial(const std::string& address, Reactions reactions = {}, const port::DialOptions& options = {});
  /// Waits for the next connection that the host accepted, and for its `on_open`.
  End accepted(Host& host);
  /// A connection that is open on both sides: the dialling end, the listening end.
  std::pair<End, End> connect(HostOptions host_options = {}, Reactions reactions = {},
                              const port::DialOptions& dial_options = {});

  /// Waits until `reached`, which is called under the lock. Fails after 20 s in which nothing happened.
  void wait(std::string_view what, const std::function<bool()>& reached);
  void wait_for_open(const End& end);
  void wait_for_frames(const End& end, std::size_t count);
  /// Waits for the end, which must be told as one of these.
  void wait_for_end(const End& end, std::initializer_list<errc> expected);
  /// Looks at records under the lock.
  template <class Look>
  auto look(Look look) {
    const std::lock_guard lock(watch_->mutex);
    return look();
  }
  /// Sets what a `wait` looks at, under the lock.
  template <class Change>
  void note(Change change) {
    watch_->note(std::move(change));
  }
  /// Writes down that a rule was broken, from any thread; the case then fails.
  void broken(std::string_view rule) { watch_->broken(rule); }

  /// Makes what reactions refer to: it lives until no handler does, also when the case fails.
  template <class T, class... Arguments>
  T& keep(Arguments&&... arguments) {
    auto kept = std::make_shared<T>(std::forward<Arguments>(arguments)...);
    T& value = *kept;
    kept_.push_back(std::move(kept));
    return value;
  }

  /// Cancels everything, and sees to it that every handler was told and let go.
  void finish();
  /// Destroys the subject's transports with all that still lives.
  void destroy_subject() { subject_.reset(); }

 private:
  /// Under the lock.
  std::shared_ptr<Record> new_record();
  void cancel_all();

  std::vector<std::shared_ptr<void>> kept_;
  std::shared_ptr<Watch> watch_ = std::make_shared<Watch>();
  std::vector<std::shared_ptr<Record>> records_;
  /// Not held: a case may want to destroy the last pointer.
  std::vector<std::weak_ptr<port::Connection>> connections_;
  std::vector<std::shared_ptr<Host>> hosts_;
  std::unique_ptr<TransportSubject> subject_;
};

/// Sends one frame. Fails the case when that fails.
void send(const End& end, std::span<const SharedBytes> parts);
inline void send(const End& end, const SharedBytes& frame) { send(end, std::span(&frame, 1)); }

/// The options of a host that accepts frames of up to `frame_bytes_max`, and reads none until it is resumed.
HostOptions sleeping_reader(std::size_t frame_bytes_max);

/// Bytes that follow from the size and the seed.
SharedBytes pattern(std::size_t size, std::uint64_t seed);
/// Whether these are the bytes of `pattern`.
bool is_pattern(Bytes bytes, std::uint64_t seed);

}  // namespace peerq::testkit::stage
