#include "adapters/security/authenticator.hpp"

#include <algorithm>
#include <array>
#include <exception>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "os/threads.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::security {

namespace {

struct PasswordCheck {
  std::shared_ptr<const port::User> user;
  port::Secret password;
  port::Authenticator::Answer answer;
};

Result<PrincipalId> outcome(bool good, const port::User* user) {
  if (good && user != nullptr) return user->principal();
  return errc::auth_failed;
}

/// Runs the checks on threads that exist only while there are any. The threads share ownership, because the
/// authenticator may be destroyed in one of their answers.
class PasswordChecks : public std::enable_shared_from_this<PasswordChecks> {
 public:
  explicit PasswordChecks(std::shared_ptr<const port::Credentials> credentials)
      : credentials_(std::move(credentials)) {}

  /// Returns false and leaves `check` unchanged if too many are waiting, or no thread can be started.
  bool add(PasswordCheck& check) {
    const std::lock_guard lock(mutex_);
    if (open_ >= limits::password_checks_max + limits::password_checks_waiting_max) return false;
    start_worker();
    if (std::ranges::none_of(workers_, &Worker::is_running)) return false;
    waiting_.push_back(std::move(check));
    ++open_;
    return true;
  }

  /// Waits for the running checks, and ends the others with `closed`. No `add` may follow.
  void stop() {
    std::unique_lock lock(mutex_);
    auto waiting = std::exchange(waiting_, {});
    lock.unlock();
    for (Worker& worker : workers_) {
      if (!worker.thread.joinable()) continue;
      if (worker.thread.get_id() == std::this_thread::get_id()) {
        worker.thread.detach();
      } else {
        worker.thread.join();
      }
    }
    for (PasswordCheck& check : waiting) respond(check, errc::closed);
  }

 private:
  struct Worker {
    std::thread thread;
    bool is_running = false;
  };

  void start_worker() {
    const auto worker = std::ranges::find(workers_, false, &Worker::is_running);
    if (worker == workers_.end()) return;
    if (worker->thread.joinable()) worker->thread.join();  // it has left `work`
    try {
      worker->thread =
          os::start_thread("peerq-login", [self = shared_from_this(), worker] { self->work(*worker); });
      worker->is_running = true;
    } catch (const std::exception&) {
      worker->is_running = false;
    }
  }

  std::optional<PasswordCheck> take_next(Worker& worker) {
    const std::lock_guard lock(mutex_);
    worker.is_running = !waiting_.empty();
    if (waiting_.empty()) return std::nullopt;
    PasswordCheck check = std::move(waiting_.front());
    waiting_.pop_front();
    return check;
  }

  void work(Worker& worker) {
    while (auto check = take_next(worker)) {
      Result<PrincipalId> result = verify(*check);
      {
        const std::lock_guard lock(mutex_);
        --open_;
      }
      respond(*check, std::move(result));
    }
  }

  Result<PrincipalId> verify(const PasswordCheck& check) const noexcept {
    try {
      const std::string hash = check.user != nullptr ? check.user->info().row.password : std::string();
      return outcome(credentials_->is_password(check.password, hash), check.user.get());
    } catch (const std::exception&) {
      return errc::auth_busy;
    }
  }

  static void respond(PasswordCheck& check, Result<PrincipalId> result) noexcept {
    try {
      check.answer(std::move(result));
    } catch (...) {
      // The login stays unanswered, and its timeout ends the connection.
    }
  }

  const std::shared_ptr<const port::Credentials> credentials_;
  std::mutex mutex_;
  std::array<Worker, limits::password_checks_max> workers_;
  std::list<PasswordCheck> waiting_;
  /// How many checks are waiting or running.
  std::size_t open_ = 0;
};

class ThreadAuthenticator final : public port::Authenticator {
 public:
  explicit ThreadAuthenticator(std::shared_ptr<const port::Credentials> credentials)
      : credentials_(std::move(credentials)), checks_(std::make_shared<PasswordChecks>(credentials_)) {}
  ~ThreadAuthenticator() override { checks_->stop(); }

  void identify(std::shared_ptr<const port::User> user, const port::Login& login,
                const port::LoginContext& facts, Answer answer) override {
    switch (login.method) {
      case port::LoginMethod::none:
      case port::LoginMethod::peer: return answer(errc::auth_required);  // no user's
      case port::LoginMethod::key: {
        const auto keys = user != nullptr ? user->info().row.keys : std::vector<PublicKey>();
        const bool good = credentials_->is_signed(port::login_text(facts), login.proof, keys);
        return answer(outcome(good, user.get()));
      }
      case port::LoginMethod::password: break;
    }
    PasswordCheck check{std::move(user), port::Secret(login.proof), std::move(answer)};
    if (!checks_->add(check)) check.answer(errc::auth_busy);
  }

 private:
  const std::shared_ptr<const port::Credentials> credentials_;
  const std::shared_ptr<PasswordChecks> checks_;
};

}  // namespace

std::unique_ptr<port::Authenticator> make_authenticator(
    std::shared_ptr<const port::Credentials> credentials) {
  return std::make_unique<ThreadAuthenticator>(std::move(credentials));
}

}  // namespace peerq::security
