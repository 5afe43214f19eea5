#include "http/sqs/actions/message_call.hpp"

#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

std::span<const nlohmann::json> MessageCall::entries() const {
  if (!is_batch) return {&request.input, 1};
  return member_of(request.input, "Entries").get_ref<const nlohmann::json::array_t&>();
}

void start_message_call(const MessageCallPointer& call) {
  call->state.queues.find(call->request.user, call->queue_name, [call](const QueueCache::Found& found) {
    if (!found) return call->finish(failure(found.error()));
    if (call->request.is_abandoned()) return call->finish(failure(Error(errc::cancelled)));
    call->queue = *found;
    const bool serves_topics = call->state.context.options.sqs_topics;
    if (call->queue->is_topic && !(serves_topics && call->action == send_messages)) {
      if (retry_with_new_handle(call)) return;  // a queue may have replaced the cached topic
      return call->finish(failure(topic_refusal(call->request, call->queue_name, serves_topics)));
    }
    try {
      call->action(call);
    } catch (SqsError& error) {
      call->finish(failure(std::move(error)));
    }
  });
}

bool retry_with_new_handle(const MessageCallPointer& call) {
  if (std::exchange(call->retried, true)) return false;
  call->state.context.workers.post([call] {
    call->state.queues.invalidate(call->queue_name);
    start_message_call(call);
  });
  return true;
}

void fail_message_call(const MessageCallPointer& call, const Error& error) {
  if (error == errc::queue_deleted && retry_with_new_handle(call)) return;
  call->finish(failure(to_message_error(error)));
}

void finish_entries(MessageCall& call, std::vector<Outcome> results) {
  if (!call.is_batch) return call.finish(std::move(results.front()));
  nlohmann::json output;
  output["Successful"] = nlohmann::json::array();
  output["Failed"] = nlohmann::json::array();
  const auto entries = call.entries();
  for (std::size_t i = 0; i < results.size(); ++i) {
    std::string id(string_of(entries[i], "Id"));
    if (!results[i].error) {
      results[i].output["Id"] = std::move(id);
      output["Successful"].push_back(std::move(results[i].output));
    } else {
      output["Failed"].push_back(failed_entry(std::move(id), *results[i].error));
    }
  }
  call.finish(success(std::move(output)));
}

}  // namespace peerq::http::sqs
