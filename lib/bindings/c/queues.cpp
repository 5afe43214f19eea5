// Managing queues, and listing queues and topics.

#include "bindings/c/options.hpp"
#include "bindings/c/records.hpp"
#include "bindings/c/services.hpp"
#include "consumer/settlement.hpp"
#include "peerq/detail/listing.hpp"
#include "peerq/detail/parameters.hpp"

namespace peerq::c {

namespace {

/// `call` is such as "a list of queues".
template <class Page, class Options>
std::unique_ptr<RecordHandle> listed_names(const peerq_service* service,
                                           Result<Page> (QueueService::*list)(const Options&),
                                           const peerq_options* options, std::string_view call) {
  QueueService& queues = service_of(service)->queues();
  OptionReader in(options);
  Options listing;
  in.text("prefix", listing.prefix);
  in.finish(call);
  auto names = std::make_unique<RecordHandle>();
  const auto add = [&names](const auto& item) { names->pairs.emplace_back(item.name, ""); };
  detail::for_each_listed(queues, list, listing, add).value();
  return names;
}

std::unique_ptr<RecordHandle> record_handle(Pairs pairs) {
  auto record = std::make_unique<RecordHandle>();
  record->pairs = std::move(pairs);
  return record;
}

}  // namespace

const Queue& with_nothing_ahead(const peerq_queue* queue) {
  const auto& of = use_handle<QueueHandle>(queue, "queue");
  of.service->release_ahead(of.queue, limits::settlement_patience);
  return of.queue;
}

// A lost lease shows in `peerq_message_lease_left_ms`, so the keeper has nobody to tell.
QueueHandle::QueueHandle(SharedService of, const Queue& opened)
    : service(std::move(of)),
      queue(detail::with_consumer_role(opened)),
      keeper(std::make_shared<detail::LeaseKeeper>(queue, true, [](const detail::HeldPtr&) {})) {}

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_declare_queue(peerq_service* service, const char* name, const peerq_options* options,
                        peerq_queue** queue, peerq_error** error) {
  return returning(queue, "queue", error, [&] {
    const SharedService& of = service_of(service);
    OptionReader in(options);
    const QueueDeclaration declaration = read_declaration(in);
    in.finish("a queue");
    const Queue declared = of->queues().declare_queue(text_argument(name, "name"), declaration).value();
    return std::make_unique<QueueHandle>(of, declared);
  });
}

int peerq_open_queue(peerq_service* service, const char* name, peerq_queue** queue, peerq_error** error) {
  return returning(queue, "queue", error, [&] {
    const SharedService& of = service_of(service);
    const Queue opened = of->queues().open_queue(text_argument(name, "name")).value();
    return std::make_unique<QueueHandle>(of, opened);
  });
}

int peerq_delete_queue(peerq_service* service, const char* name, const peerq_options* options,
                       peerq_error** error) {
  return guarded(error, [&] {
    const SharedService& of = service_of(service);
    OptionReader in(options);
    DeleteOptions deleting;
    in.flag("force", deleting.force);
    in.finish("the deletion of a queue");
    of->queues().delete_queue(text_argument(name, "name"), deleting).value();
  });
}

int peerq_list_queues(peerq_service* service, const peerq_options* options, peerq_record** queues,
                      peerq_error** error) {
  return returning(queues, "queues", error, [&] {
    return listed_names(service, &QueueService::list_queues, options, "a list of queues");
  });
}

int peerq_list_topics(peerq_service* service, const peerq_options* options, peerq_record** topics,
                      peerq_error** error) {
  return returning(topics, "topics", error, [&] {
    return listed_names(service, &QueueService::list_topics, options, "a list of topics");
  });
}

int peerq_queue_options(peerq_queue* queue, peerq_record** options, peerq_error** error) {
  return returning(options, "options", error, [&] {
    return record_handle(declaration_pairs(use_handle<QueueHandle>(queue, "queue").queue.options().value()));
  });
}

int peerq_queue_option_forms(peerq_record** forms, peerq_error** error) {
  return returning(forms, "forms", error, [&] {
    Pairs pairs;
    for (const auto& parameter : peerq::detail::input::queue_parameters())
      pairs.emplace_back(parameter.name, parameter.form);
    return record_handle(std::move(pairs));
  });
}

int peerq_queue_statistics(peerq_queue* queue, peerq_record** statistics, peerq_error** error) {
  return returning_record(statistics, "statistics", error,
                          [&] { return with_nothing_ahead(queue).statistics(); });
}

int peerq_queue_purge(peerq_queue* queue, uint64_t* removed, peerq_error** error) {
  return counting(removed, error, [&] { return with_nothing_ahead(queue).purge().value(); });
}

int peerq_queue_pause(peerq_queue* queue, peerq_error** error) {
  return guarded(error, [&] { with_nothing_ahead(queue).pause().value(); });
}

int peerq_queue_resume(peerq_queue* queue, peerq_error** error) {
  return guarded(error, [&] { use_handle<QueueHandle>(queue, "queue").queue.resume().value(); });
}

void peerq_queue_free(peerq_queue* queue) { free_handle<QueueHandle>(queue); }
