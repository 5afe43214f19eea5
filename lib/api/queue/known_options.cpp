#include "api/queue/known_options.hpp"

#include <utility>

#include "api/node_state.hpp"

namespace peerq::detail {

void read_queue_options(const Queue& queue, UniqueFunction<void(const Result<QueueOptions>&)> answer) {
  const QueueHandle& handle = *Access::handle(queue);
  auto request = node::make_query(node::FindQueue{handle.name});
  request->is_of_consumer = handle.is_of_consumer;
  request->on_done = [queue, answer = std::move(answer)](node::Request& ended) mutable {
    if (ended.error.code != errc::ok) return answer(ended.error);
    const auto& config = ended.get<node::QueryOf<node::FindQueue>>().result.config;
    const QueueHandle& asked = *Access::handle(queue);
    if (config.id == asked.id) {
      if (asked.max_receives != nullptr)
        asked.max_receives->set(config.options.max_receives, asked.node->core().clock().steady());
      answer(config.options);
    } else {
      answer(errc::queue_deleted);
    }
  };
  handle.node->submit(std::move(request), handle.timeout, RunOn::any_thread);
}

}  // namespace peerq::detail
