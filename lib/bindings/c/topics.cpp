// Managing topics, and publishing to them. A publish in a transaction is in messages.cpp.

#include <memory>
#include <string>

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"
#include "bindings/c/records.hpp"
#include "bindings/c/services.hpp"
#include "peerq/base/input.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/parameters.hpp"

namespace peerq::c {

namespace {

TopicOptions read_topic_options(const peerq_options* options) {
  const auto parameters = detail::input::topic_parameters();
  OptionReader in(options);
  TopicOptions topic;
  for (const auto& parameter : parameters) {
    if (const std::string* const given = in.value(parameter.name))
      detail::input::read_topic_parameter(parameter, parameter.name, *given, topic).value();
  }
  in.finish("a topic");
  return topic;
}

SubscribeOptions read_subscribe_options(const peerq_options* options) {
  OptionReader in(options);
  SubscribeOptions subscribing;
  for (const std::string_view prefix : in.all("subjects")) subscribing.subjects.emplace_back(prefix);
  if (const std::string* const how = in.value("resubscribe")) {
    subscribing.resubscribe = static_cast<Resubscribe>(OptionReader::named(
        "resubscribe", detail::input::read_word(*how, detail::enum_words<Resubscribe>())));
  }
  subscribing.queue = read_declaration(in);
  in.finish("a subscription");
  return subscribing;
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_declare_topic(peerq_service* service, const char* name, const peerq_options* options,
                        peerq_topic** topic, peerq_error** error) {
  return returning(topic, "topic", error, [&] {
    const SharedService& of = service_of(service);
    const auto declared =
        of->queues().declare_topic(text_argument(name, "name"), read_topic_options(options));
    return std::make_unique<TopicHandle>(of, declared.value());
  });
}

int peerq_open_topic(peerq_service* service, const char* name, peerq_topic** topic, peerq_error** error) {
  return returning(topic, "topic", error, [&] {
    const SharedService& of = service_of(service);
    const auto opened = of->queues().open_topic(text_argument(name, "name"));
    return std::make_unique<TopicHandle>(of, opened.value());
  });
}

int peerq_describe_topic(peerq_service* service, const char* name, peerq_record** description,
                         peerq_error** error) {
  return returning_record(description, "description", error, [&] {
    return service_of(service)->queues().describe_topic(text_argument(name, "name"));
  });
}

int peerq_delete_topic(peerq_service* service, const char* name, peerq_error** error) {
  return guarded(error,
                 [&] { service_of(service)->queues().delete_topic(text_argument(name, "name")).value(); });
}

int peerq_topic_subscribe(peerq_topic* topic, const char* name, const peerq_options* options,
                          peerq_queue** queue, peerq_error** error) {
  store_optional(queue, nullptr);
  return guarded(error, [&] {
    const auto& to = use_handle<TopicHandle>(topic, "topic");
    const SubscribeOptions subscribing = read_subscribe_options(options);
    const Queue subscriber = to.topic.subscribe(text_argument(name, "name"), subscribing).value();
    if (queue != nullptr) *queue = hand_over(std::make_unique<QueueHandle>(to.service, subscriber));
  });
}

int peerq_topic_unsubscribe(peerq_topic* topic, const char* name, int* removed, peerq_error** error) {
  return counting(removed, error, [&] {
    const auto& from = use_handle<TopicHandle>(topic, "topic");
    return from.topic.unsubscribe(text_argument(name, "name")).value();
  });
}

int peerq_topic_statistics(peerq_topic* topic, peerq_record** statistics, peerq_error** error) {
  return returning_record(statistics, "statistics", error,
                          [&] { return use_handle<TopicHandle>(topic, "topic").topic.statistics(); });
}

void peerq_topic_free(peerq_topic* topic) { free_handle<TopicHandle>(topic); }

int peerq_publish(peerq_topic* topic, const void* body, size_t size, const peerq_options* options,
                  size_t* queues, peerq_error** error) {
  return counting(queues, error, [&] {
    const auto& to = use_handle<TopicHandle>(topic, "topic");
    const SendOptions sending = read_send(options, "a publish");
    return to.topic.publish(bytes_argument(body, size, "body"), sending).value().queues;
  });
}

int peerq_publish_batch(peerq_topic* topic, const void* const* bodies, const size_t* sizes,
                        const peerq_options* const* each, size_t count, const peerq_options* options,
                        peerq_results** results, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    const auto& to = use_handle<TopicHandle>(topic, "topic");
    const SendBatch batch = read_send_batch(bodies, sizes, each, count, options, "a publish");
    deliver(to.service, items_of(to.topic.publish_each(batch.messages, batch.options)), results);
  });
}

int peerq_publish_start(peerq_topic* topic, const void* const* bodies, const size_t* sizes,
                        const peerq_options* const* each, size_t count, const peerq_options* options,
                        peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& to = use_handle<TopicHandle>(topic, "topic");
    const SendBatch batch = read_send_batch(bodies, sizes, each, count, options, "a publish");
    auto started = make_pollable_call(to.service, CallState::Kind::change);
    to.topic.publish_each_async(batch.messages, batch.options, completion_of(started->state),
                                RunOn::any_thread);
    return started;
  });
}
