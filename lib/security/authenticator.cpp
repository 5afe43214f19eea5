#include "security/authenticator.hpp"

#include <array>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/port/signals.hpp"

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

/// What the threads work on. They hold it themselves: the authenticator may end in one of their answers.
class PasswordChecks {
 public:
  explicit PasswordChecks(std::shared_ptr<const port::Credentials> credentials)
      : credentials_(std::move(credentials)) {}

  /// False when too many wait: `check` is as it was.
  bool add(PasswordCheck& check) {
    const std::lock_guard lock(mutex_);
    if (open_ >= limits::password_checks_max + limits::password_checks_waiting_max) return false;
    ++open_;
    waiting_.push_back(std::move(check));
    changed_.notify_one();
    return true;
  }

  void work(const std::stop_token& end) {
    for (;;) {
      PasswordCheck check;
      {
        std::unique_lock lock(mutex_);
        if (!changed_.wait(lock, end, [this] { return !waiting_.empty(); }) || end.stop_requested()) return;
        check = std::move(waiting_.front());
        waiting_.pop_front();
      }
      const std::string hash = check.user != nullptr ? check.user->info().row.password : std::string();
      const bool good = credentials_->is_password(check.password, hash);
      {
        const std::lock_guard lock(mutex_);
        --open_;
      }
      check.answer(outcome(good, check.user.get()));
    }
  }

  std::deque<PasswordCheck> take_waiting() {
    const std::lock_guard lock(mutex_);
    return std::exchange(waiting_, {});
  }

 private:
  const std::shared_ptr<const port::Credentials> credentials_;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::deque<PasswordCheck> waiting_;
  /// Waiting and under way.
  std::size_t open_ = 0;
};

class ThreadAuthenticator final : public port::Authenticator {
 public:
  explicit ThreadAuthenticator(std::shared_ptr<const port::Credentials> credentials)
      : credentials_(std::move(credentials)), checks_(std::make_shared<PasswordChecks>(credentials_)) {
    const port::SignalsBlocked blocked;
    for (auto& thread : threads_)
      thread = std::jthread([checks = checks_](const std::stop_token& end) { checks->work(end); });
  }

  ~ThreadAuthenticator() override {
    for (auto& thread : threads_) thread.request_stop();
    for (auto& thread : threads_) {
      if (thread.get_id() == std::this_thread::get_id()) {
        thread.detach();
      } else {
        thread.join();
      }
    }
    for (auto& check : checks_->take_waiting()) check.answer(errc::closed);
  }

  void identify(std::shared_ptr<const port::User> user, const port::Login& login,
                const port::LoginFacts& facts, Answer answer) override {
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
  std::array<std::jthread, limits::password_checks_max> threads_;
};

}  // namespace

std::unique_ptr<port::Authenticator> make_authenticator(
    std::shared_ptr<const port::Credentials> credentials) {
  return std::make_unique<ThreadAuthenticator>(std::move(credentials));
}

}  // namespace peerq::security
