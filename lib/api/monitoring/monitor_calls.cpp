#include "api/monitoring/monitor_calls.hpp"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "api/calls.hpp"
#include "api/monitoring/audit_log.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/monitoring/reports.hpp"
#include "api/node_service.hpp"
#include "api/node_state.hpp"
#include "call/tasks.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {
namespace detail {
namespace {

void confirm_clock_as(NodeState& state, PrincipalId principal) {
  audit_clock_confirmation(state.monitor()->local_node(), principal, true);
  state.confirm_clock();
}

std::vector<BridgeStatus> bridges_seen_by(const NodeState& state, PrincipalId viewer) {
  auto bridges = state.monitor()->bridges().list(state.core().clock().steady());
  if (viewer == PrincipalId()) return bridges;
  const auto users = state.core().permissions();
  std::erase_if(bridges, [&](const BridgeStatus& bridge) {
    return (users->rights(viewer, bridge.source) & (Right::look | Right::monitor)).empty();
  });
  return bridges;
}

/// The server's side. The calls that wait for shards run one after another on a lane that may block. The
/// others are answered at once.
/// **Ownership** the service owns it through its router, and stops that lane before it ends. **Thread** any.
class MonitorCalls {
 public:
  MonitorCalls(const NodeService& service, std::weak_ptr<NodeState> state) noexcept
      : service_(service), state_(std::move(state)) {}

  void serve(const node::RequestPointer& request) {
    const auto state = state_.lock();
    if (state == nullptr) return refuse(request, errc::closed);
    auto& query = request->get<node::QueryRequest>();
    if (Error refused = check_rights(query); refused != errc::ok) return refuse(request, std::move(refused));
    node::visit_query(query, [&]<class Query>(node::QueryOf<Query>&) {
      if constexpr (Query::traits.is_for_monitor)
        answer(*state, node::pointer_as<node::QueryOf<Query>>(request));
    });
  }

 private:
  template <class Query>
  using Call = std::shared_ptr<node::QueryOf<Query>>;

  /// The caller's identity and deadline, copied from the request. The lane needs a copy, because it runs
  /// outside the exception guard, where a request must not be accessed.
  struct Asker {
    PrincipalId principal = {};
    SteadyTime deadline = {};
  };

  Error check_rights(const node::QueryRequest& request) const {
    using Kind = node::QueryRight::Kind;
    const node::QueryRight& needed = request.traits.right;
    const PrincipalId principal = request.origin.principal;
    if (principal == PrincipalId() || needed.kind == Kind::none) return {};
    const auto users = service_.permissions();
    if (!users->are_known())
      return {errc::no_quorum, "this peer cannot check users until it has caught up with a leader"};
    if (needed.kind == Kind::administrator && !users->administrator(principal)) {
      if (node::asks<node::ConfirmClock>(request))
        audit_clock_confirmation(service_.local_node(), principal, false);
      return {errc::permission_denied, "only an administrator can " + std::string(needed.action)};
    }
    if (users->find(principal) != nullptr) return {};
    // This makes the client of a remote bridge log in again, which succeeds once the user is back.
    const auto* report = request.as<node::QueryOf<node::ReportBridge>>();
    const bool is_of_bridge = report != nullptr && report->query.is_lasting;
    return {is_of_bridge ? errc::auth_required : errc::permission_denied, "the logged-in user was removed"};
  }

  void answer(NodeState& state, const Call<node::ReadReadiness>& call) const {
    finish(call, encode_report(readiness_of_node(state)));
  }

  void answer(NodeState&, const Call<node::ReadMetrics>& call) {
    auto decoded = decode_report<MetricsOptions>(as_bytes(call->query.options));
    if (!decoded) return refuse(call, {errc::invalid_argument, "the options of metrics are malformed"});
    decoded->max_queues = std::min(decoded->max_queues, report_list_max);
    post(call, [options = *decoded](NodeState& state, const Asker& asker) -> Result<std::string> {
      auto metrics = state.monitor()->collect(options, asker.principal, asker.deadline);
      if (!metrics) return std::move(metrics).error();
      return encode_report(std::move(*metrics));
    });
  }

  void answer(NodeState&, const Call<node::ConfirmClock>& call) {
    post(call, [this](NodeState& state, const Asker& asker) -> Result<std::monostate> {
      confirm_clock_as(state, asker.principal);
      // The catalog's strand records the confirmation before it serves this read.
      const auto reading =
          ShardProbe{service_.local_node().root(), catalog_shard, asker.deadline}.read_shard();
      if (!reading) return reading.error();
      return std::monostate();
    });
  }

  void answer(NodeState& state, const Call<node::ListBridges>& call) {
    if (state.monitor()->bridges().unwatched_sources().empty())
      return finish(call, encode_report(bridges_seen_by(state, call->origin.principal)));
    post(call, [](NodeState& later, const Asker& asker) -> Result<std::string> {
      later.monitor()->read_bridge_sources(asker.deadline);
      return encode_report(bridges_seen_by(later, asker.principal));
    });
  }

  /// Only a user who could run the bridge may report it.
  void answer(NodeState& state, const Call<node::ReportBridge>& call) const {
    const PrincipalId user = call->origin.principal;
    std::shared_ptr<const void> connection = std::exchange(call->wait_observer, nullptr);
    if (!call->query.is_lasting) connection = nullptr;
    auto status = decode_report<BridgeStatus>(as_bytes(call->query.status));
    if (!status) return refuse(call, {errc::invalid_argument, "the status of the bridge is malformed"});
    if (user != PrincipalId() && !service_.permissions()->rights(user, status->source).has(Right::receive))
      return refuse(call, {errc::permission_denied, "a bridge needs the right receive on its source"});
    const bool is_peer = service_.local_node().is_clustered();
    Error error =
        state.monitor()->bridges().put(std::move(*status), service_.clock().steady(), is_peer, connection);
    if (error != errc::ok) return refuse(call, std::move(error));
    finish(call, connection != nullptr);
  }

  /// Calls `run` on the lane, and ends the call with what it returns.
  template <class Query, class Run>
  void post(const Call<Query>& call, Run run) {
    if (!service_.ensure_background_thread())
      return refuse(call, {errc::limit_exceeded, "the server cannot start a thread for this call"});
    if (waiting_.fetch_add(1) >= limits::monitor_calls_waiting_max) {
      --waiting_;
      return refuse(call,
                    engine::limit_reached(limits::monitor_calls_waiting_max, "waiting calls for metrics"));
    }
    const Asker asker{call->origin.principal,
                      std::min(call->deadline, service_.clock().steady() + limits::timeout_default)};
    auto task = [this, call, asker, run](bool is_stopped) {
      Result<node::ResultOf<Query>> result = errc::closed;
      if (!is_stopped) result = run_in_time<Query>(asker, run);
      --waiting_;
      finish(call, std::move(result));
    };
    service_.background_executor()->post(port::Lane::callback, node::CertainTask(std::move(task)));
  }

  template <class Query, class Run>
  Result<node::ResultOf<Query>> run_in_time(const Asker& asker, const Run& run) const {
    const auto state = state_.lock();
    if (state == nullptr || state->has_failed()) return errc::closed;
    if (service_.clock().steady() >= asker.deadline) return errc::timeout;
    return run(*state, asker);
  }

  template <class Query>
  void finish(const Call<Query>& call, Result<node::ResultOf<Query>> result) const {
    node::guarded(service_.environment().guard.get(), [&] {
      if (result) call->result = std::move(*result);
      service_.router().end(call, result.error());
    });
  }

  void refuse(const node::RequestPointer& request, Error error) const {
    node::guarded(service_.environment().guard.get(),
                  [&] { service_.router().end(request, std::move(error)); });
  }

  const NodeService& service_;
  const std::weak_ptr<NodeState> state_;
  /// The calls that are queued or running on the lane.
  std::atomic<std::size_t> waiting_{0};
};

template <class Report, class Query>
Result<Report> query_report(NodeState& client, Query asked) {
  const auto answer = query(client, std::move(asked), client.call_timeout());
  if (!answer) return answer.error();
  return decode_report<Report>(as_bytes(*answer));
}

}  // namespace

void serve_monitor_calls(const NodeService& service, const std::shared_ptr<NodeState>& state) {
  const auto calls = std::make_shared<MonitorCalls>(service, state);
  service.router().set_monitor_calls([calls](const node::RequestPointer& request) { calls->serve(request); });
}

ReportValidity report_bridge(NodeState& source, const BridgeStatus& status, Milliseconds timeout) {
  const auto is_lasting =
      query(source, node::ReportBridge{encode_report(status), source.is_remote()}, timeout);
  if (!is_lasting) return ReportValidity::none;
  return *is_lasting ? ReportValidity::connection : ReportValidity::brief;
}

}  // namespace detail

Result<std::vector<BridgeStatus>> list_bridges(const QueueService& service) {
  return detail::query_report<std::vector<BridgeStatus>>(*detail::Access::state(service),
                                                         node::ListBridges{});
}

std::vector<BridgeStatus> list_bridges(const NodeAccess& node, const UserIdentity& user) {
  const UserHandle owner = node.as({});
  const detail::NodeState& state = *detail::Access::state(owner);
  if (state.is_stranded() || state.ended()) return {};
  return detail::bridges_seen_by(state, PrincipalId(user.id));
}

void Node::confirm_clock() {
  const os::CancellationDisabled no_cancellation;
  if (!state_->is_stranded() && !state_->ended()) detail::confirm_clock_as(*state_, PrincipalId());
}

Result<Readiness> Client::readiness() const {
  return detail::query_report<Readiness>(*state_, node::ReadReadiness{});
}

Result<Metrics> Client::metrics(const MetricsOptions& options) const {
  return detail::query_report<Metrics>(*state_, node::ReadMetrics{detail::encode_report(options)});
}

Result<void> Client::confirm_clock() {
  return detail::query(*state_, node::ConfirmClock{}, state_->call_timeout()).error();
}

}  // namespace peerq
