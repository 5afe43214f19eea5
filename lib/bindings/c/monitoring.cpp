// A service's readiness, metrics and clock.

#include <variant>

#include "bindings/c/options.hpp"
#include "bindings/c/records.hpp"
#include "bindings/c/services.hpp"

namespace peerq::c {

namespace {

Result<void> confirm_clock_of(Client& client) { return client.confirm_clock(); }

Result<void> confirm_clock_of(Node& node) {
  if (detail::Access::state(node)->ended()) return errc::closed;
  node.confirm_clock();
  const Readiness readiness = node.readiness();
  if (!readiness.alive) return Error(errc::node_failed, readiness.reason);
  return {};
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_readiness(peerq_service* service, peerq_record** readiness, peerq_error** error) {
  return returning_record(readiness, "readiness", error, [&] {
    const auto ask = [](const auto& of) { return Result<Readiness>(of->readiness()); };
    return std::visit(ask, service_of(service)->node_or_client());
  });
}

int peerq_metrics(peerq_service* service, const peerq_options* options, peerq_record** metrics,
                  peerq_error** error) {
  return returning_record(metrics, "metrics", error, [&] {
    OptionReader in(options);
    MetricsOptions wanted;
    wanted.max_queues = in.number("max_queues", 0, SIZE_MAX).value_or(wanted.max_queues);
    wanted.max_users = in.number("max_users", 0, SIZE_MAX).value_or(wanted.max_users);
    in.finish("metrics");
    const auto ask = [&](const auto& of) { return of->metrics(wanted); };
    return std::visit(ask, service_of(service)->node_or_client());
  });
}

int peerq_confirm_clock(peerq_service* service, peerq_error** error) {
  return guarded(error, [&] {
    const auto confirm = [](const auto& of) { return confirm_clock_of(*of); };
    std::visit(confirm, service_of(service)->node_or_client()).value();
  });
}
