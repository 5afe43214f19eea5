#include "api/calls.hpp"

#include <atomic>
#include <variant>

#include "api/admin/pending_declarations.hpp"
#include "call/stoppable_wait.hpp"

namespace peerq::detail {
namespace {

/// The queue whose declaration the command can contradict, or "". The other such commands follow a lookup,
/// which has waited for pending declarations.
std::string_view queue_redeclared_by(const engine::CommandBody& command) {
  if (const auto* create = std::get_if<engine::CreateQueue>(&command)) return create->name;
  if (const auto* update = std::get_if<engine::UpdateQueue>(&command)) return update->name;
  if (const auto* unsubscribe = std::get_if<engine::Unsubscribe>(&command)) return unsubscribe->subscriber;
  return {};
}

}  // namespace

Error call_until_stopped(NodeState& state, const node::RequestPointer& request, Milliseconds timeout,
                         const std::stop_token& stop) {
  if (stop.stop_requested()) return errc::cancelled;
  if (!stop.stop_possible() || state.is_stranded()) {
    state.call(request, timeout);
    return request->error;
  }
  struct Wait {
    std::atomic<std::uint32_t> is_over{0};
    std::atomic<bool> is_answered{false};
  };
  const auto wait = std::make_shared<Wait>();
  port::Executor& executor = state.core().executor();
  request->is_of_consumer = true;  // so that a close after the stop does not wait for it either
  request->on_done = [wait, &executor](node::Request&) {
    wait->is_answered = true;
    node::raise_flag(executor, wait->is_over);
  };
  state.submit(request, timeout, RunOn::any_thread);
  const std::stop_callback on_stop(stop, [&] { node::raise_flag(executor, wait->is_over); });
  state.core().await_word(wait->is_over);
  if (wait->is_answered) return request->error;
  state.cancel(request);
  if (request->kind == node::Kind::query) return errc::cancelled;
  return {errc::outcome_unknown, "the call was stopped before its answer arrived"};
}

Result<engine::Reply> execute(NodeState& state, const std::shared_ptr<node::CommandRequest>& request,
                              Milliseconds timeout, const std::stop_token& stop) {
  const auto left = state.pending_declarations().await(queue_redeclared_by(request->body), timeout, stop);
  if (!left) return left.error();
  if (Error error = call_until_stopped(state, request, *left, stop); error != errc::ok) return error;
  return std::move(request->reply);
}

Result<engine::Reply> execute(NodeState& state, engine::CommandBody command) {
  return execute(state, node::make_command(std::move(command)), state.call_timeout());
}

Result<engine::Reply> execute(const QueueHandle& queue, engine::CommandBody command) {
  const auto request = node::make_command(std::move(command));
  address_once(*request, queue);
  return execute(*queue.node, request, queue.timeout);
}

Error run_query(NodeState& state, const std::shared_ptr<node::QueryRequest>& request, Milliseconds timeout,
                const std::stop_token& stop) {
  if (node::asks<node::FindQueue>(*request) && !request->stale_ok) {
    const auto left = state.pending_declarations().await(node::subject_of(*request), timeout, stop);
    if (!left) return left.error();
    timeout = *left;
  }
  return call_until_stopped(state, request, timeout, stop);
}

Result<engine::QueueConfig> find_queue(NodeState& state, std::string_view name, Milliseconds timeout,
                                       bool stale_ok, const std::stop_token& stop) {
  const auto request = node::make_query(node::FindQueue{std::string(name)});
  request->stale_ok = stale_ok;
  if (Error error = run_query(state, request, timeout, stop); error != errc::ok) return error;
  return std::move(request->result.config);
}

Result<std::vector<engine::QueueConfig>> list_home_queues(NodeState& state, Milliseconds timeout) {
  std::vector<engine::QueueConfig> queues;
  for (std::string after;;) {
    const auto page = query(state, node::ListQueues{.after = after, .max = limits::page_max}, timeout);
    if (!page) return page.error();
    if (page->empty()) return queues;
    for (const node::CatalogEntry& entry : *page) {
      const QueueOptions& options = entry.config.options;
      if (options.durability == Durability::interval && options.home != 0) queues.push_back(entry.config);
    }
    after = page->back().config.name;
  }
}

}  // namespace peerq::detail
