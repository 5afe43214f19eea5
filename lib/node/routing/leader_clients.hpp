#pragma once
// The clients that forward the calls of one route to the shard's leader.
//
// Normally all calls use one *main* client. Its connection carries one frame at a time, so a call behind a
// large send would wait for that send twice: on the way to the leader, and again in the log while the send is
// replicated. The caller of a large send is therefore *diverted* to a second client, which is created on
// first use. The leader needs no support for this. To the leader, it looks as if the caller had reconnected
// through another follower.
//
// A *caller* here is a connection to this peer's server. A caller changes clients only while it has no call
// pending, so its calls stay in order (S61). Long polls need not stay in order, so they do not count as
// pending, and always use the main client. Calls from the application in this process are never diverted.
// They rely on the main client's session to stay in order, and the second client has a different session.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "remote/client/client.hpp"

namespace peerq::routing {

/// The methods without a comment behave like those of `remote::Client`, and cover both clients.
/// **Thread** any.
class LeaderClients {
 public:
  /// A send is large if it has more bytes than this.
  static constexpr std::size_t small_send_bytes_max = 1024 * 1024;

  /// `make_client` must return a client that has no address yet. `request_redirect` is called when the second
  /// client has been created. It must cause a call of `redirect`, which gives that client its addresses.
  LeaderClients(std::function<std::shared_ptr<remote::Client>()> make_client,
                std::function<void()> request_redirect);

  void submit(node::RequestPointer request);
  void cancel(const node::Cancellation& cancellation);
  void redirect(const std::vector<std::string>& addresses);
  std::vector<node::RequestPointer> withdraw();
  bool finds_no_leader() const;
  void give_up(const Error& error);

  /// Returns the main client, whose connection shows whether this peer reaches the leader.
  remote::Client& main_client() const noexcept { return *main_; }
  std::vector<std::shared_ptr<remote::Client>> all() const;
  /// Prevents the second client from being created from now on.
  void stop() noexcept;

 private:
  // The caller of these two methods must hold `mutex_`.
  bool is_diverted(const node::Request& request) const;
  void update_diverted(const node::Request& request);

  const std::shared_ptr<remote::Client> main_;
  const std::function<void()> request_redirect_;
  /// The number of requests for which `submit` has chosen a client, but which may not have reached that
  /// client yet. A caller with such a request would wrongly seem to have no call pending, so callers change
  /// clients only while the number is 0. The number rises only under the lock.
  std::atomic<std::size_t> submitting_{0};

  /// Guards the fields below. A thread takes this mutex before the lock of a client.
  mutable std::mutex mutex_;
  /// Creates the second client. The function owns the transports, and is null after `stop`.
  std::function<std::shared_ptr<remote::Client>()> make_client_;
  /// Null until the first caller is diverted, and constant afterwards.
  std::shared_ptr<remote::Client> second_;
  /// The diverted callers, identified by `Request::caller`. Only these callers have calls in `second_`, and
  /// they have no calls in `main_` except long polls.
  std::set<std::uint64_t> diverted_;
};

}  // namespace peerq::routing
