#include "api/monitoring/monitor_calls.hpp"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "api/monitoring/audit_log.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/monitoring/reports.hpp"
#include "api/node_service.hpp"
#include "api/node_state.hpp"
#include "node/call/tasks.hpp"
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
    if (state == nullptr) return finish(request, errc::closed);
    if (Error refused = check_rights(*request); refused != errc::ok)
      return finish(request, std::move(refused));
    const port::Ask& ask = request->get<node::QueryRequest>().ask;
    if (ask.question == port::Question::readiness)
      return finish(request, encode_report(readiness_of_node(*state)));
    if (ask.question == port::Question::bridges && !must_read_sources(*state, ask))
      return finish(request, serve_bridges(*state, request->get<node::QueryRequest>()));
    BlockingCall call{
        .question = ask.question,
        .principal = request->origin.principal,
        .deadline = std::min(request->deadline, service_.clock().steady() + limits::timeout_default)};
    if (ask.question == port::Question::metrics) {
      auto options = decode_report<MetricsOptions>(as_bytes(ask.name));
      if (!options)
        return finish(request, Error(errc::invalid_argument, "the options of metrics are malformed"));
      call.options = *options;
      call.options.max_queues = std::min(call.options.max_queues, report_list_max);
    }
    post(request, call);
  }

 private:
  /// A copy of the arguments. The lane runs outside the exception guard, where a request must not be touched.
  struct BlockingCall {
    port::Question question = port::Question::metrics;
    PrincipalId principal = {};
    SteadyTime deadline = {};
    MetricsOptions options = {};
  };

  static bool must_read_sources(const NodeState& state, const port::Ask& about_bridges) {
    const bool is_list = about_bridges.name.empty();
    return is_list && !state.monitor()->bridges().unwatched_sources().empty();
  }

  Error check_rights(const node::Request& request) const {
    const PrincipalId principal = request.origin.principal;
    if (principal == PrincipalId() || node::asks(request, port::Question::readiness)) return {};
    const auto users = service_.permissions();
    if (!users->are_known())
      return {errc::no_quorum, "this peer cannot check users until it has caught up with a leader"};
    if (node::asks(request, port::Question::confirm_clock) && !users->administrator(principal)) {
      audit_clock_confirmation(service_.local_node(), principal, false);
      return {errc::permission_denied, "only an administrator can confirm the clock"};
    }
    if (users->find(principal) != nullptr) return {};
    // This makes the client of a remote bridge log in again, which succeeds once the user is back.
    const bool is_of_bridge = node::asks(request, port::Question::bridges) &&
                              request.get<node::QueryRequest>().ask.is_lasting_report();
    return {is_of_bridge ? errc::auth_required : errc::permission_denied, "the logged-in user was removed"};
  }

  /// Only a user who could run the bridge may report it.
  Result<std::string> serve_bridges(const NodeState& state, node::QueryRequest& request) const {
    const PrincipalId user = request.origin.principal;
    const std::string_view report = request.ask.name;
    std::shared_ptr<const void> connection = std::exchange(request.wait_observer, nullptr);
    if (!request.ask.is_lasting_report()) connection = nullptr;
    if (report.empty()) return encode_report(bridges_seen_by(state, user));
    auto status = decode_report<BridgeStatus>(as_bytes(report));
    if (!status) return Error(errc::invalid_argument, "the status of the bridge is malformed");
    if (user != PrincipalId() && !service_.permissions()->rights(user, status->source).has(Right::receive))
      return Error(errc::permission_denied, "a bridge needs the right receive on its source");
    const bool is_peer = service_.local_node().is_clustered();
    Error error =
        state.monitor()->bridges().put(std::move(*status), service_.clock().steady(), is_peer, connection);
    if (error != errc::ok) return error;
    return std::string(connection != nullptr ? "\1" : "");
  }

  void post(const node::RequestPointer& request, const BlockingCall& call) {
    if (!service_.ensure_background_thread())
      return finish(request, Error(errc::limit_exceeded, "the server cannot start a thread for this call"));
    if (waiting_.fetch_add(1) >= limits::monitor_calls_waiting_max) {
      --waiting_;
      return finish(request,
                    engine::limit_reached(limits::monitor_calls_waiting_max, "waiting calls for metrics"));
    }
    auto task = [this, request, call](bool is_stopped) {
      Result<std::string> report = errc::closed;
      if (!is_stopped) report = run(call);
      --waiting_;
      finish(request, report);
    };
    service_.background_executor()->post(port::Lane::callback, node::CertainTask(std::move(task)));
  }

  Result<std::string> run(const BlockingCall& call) const {
    const auto state = state_.lock();
    if (state == nullptr || state->has_failed()) return errc::closed;
    if (service_.clock().steady() >= call.deadline) return errc::timeout;
    if (call.question == port::Question::metrics) {
      auto metrics = state->monitor()->collect(call.options, call.principal, call.deadline);
      if (!metrics) return std::move(metrics).error();
      return encode_report(std::move(*metrics));
    }
    if (call.question == port::Question::bridges) {
      state->monitor()->read_bridge_sources(call.deadline);
      return encode_report(bridges_seen_by(*state, call.principal));
    }
    confirm_clock_as(*state, call.principal);
    // The catalog's strand records the confirmation before it serves this read.
    const auto reading = ShardProbe{service_.local_node().root(), catalog_shard, call.deadline}.read_shard();
    if (!reading) return reading.error();
    return std::string();
  }

  void finish(const node::RequestPointer& request, const Result<std::string>& report) const {
    node::guarded(service_.environment().guard.get(), [&] {
      if (report && !report->empty())
        request->get<node::QueryRequest>().answer.report = SharedBytes::copy(as_bytes(*report));
      service_.router().end(request, report.error());
    });
  }

  const NodeService& service_;
  const std::weak_ptr<NodeState> state_;
  /// The calls that are queued or running on the lane.
  std::atomic<std::size_t> waiting_{0};
};

template <class Report>
Result<Report> query_report(NodeState& client, const port::Ask& ask) {
  const auto answer = query(client, ask, client.call_timeout());
  if (!answer) return answer.error();
  return decode_report<Report>(answer->report.bytes());
}

}  // namespace

void serve_monitor_calls(const NodeService& service, const std::shared_ptr<NodeState>& state) {
  const auto calls = std::make_shared<MonitorCalls>(service, state);
  service.router().set_monitor_calls([calls](const node::RequestPointer& request) { calls->serve(request); });
}

ReportValidity report_bridge(NodeState& source, const BridgeStatus& status, Milliseconds timeout) {
  const std::string encoded = encode_report(status);
  port::Ask ask{.question = port::Question::bridges, .name = encoded};
  if (source.is_remote()) ask.set_lasting_report();
  const auto answer = query(source, ask, timeout);
  if (!answer) return ReportValidity::none;
  return answer->report.empty() ? ReportValidity::brief : ReportValidity::connection;
}

}  // namespace detail

Result<std::vector<BridgeStatus>> list_bridges(const QueueService& service) {
  return detail::query_report<std::vector<BridgeStatus>>(*detail::Access::state(service),
                                                         {.question = port::Question::bridges});
}

std::vector<BridgeStatus> list_bridges(const NodeAccess& node, const UserIdentity& user) {
  const UserHandle owner = node.as({});
  const detail::NodeState& state = *detail::Access::state(owner);
  if (state.forked() || state.ended()) return {};
  return detail::bridges_seen_by(state, PrincipalId(user.id));
}

void Node::confirm_clock() {
  const os::CancellationDisabled no_cancellation;
  if (!state_->forked() && !state_->ended()) detail::confirm_clock_as(*state_, PrincipalId());
}

Result<Readiness> Client::readiness() const {
  return detail::query_report<Readiness>(*state_, {.question = port::Question::readiness});
}

Result<Metrics> Client::metrics(const MetricsOptions& options) const {
  const std::string encoded = detail::encode_report(options);
  return detail::query_report<Metrics>(*state_, {.question = port::Question::metrics, .name = encoded});
}

Result<void> Client::confirm_clock() {
  const auto answer =
      detail::query(*state_, {.question = port::Question::confirm_clock}, state_->call_timeout());
  if (!answer) return answer.error();
  return {};
}

}  // namespace peerq
