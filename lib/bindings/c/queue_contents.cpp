// Inspecting and managing what a queue holds: messages, dead letters, schedules and groups.

#include <fmt/format.h>

#include <memory>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "bindings/c/options.hpp"
#include "bindings/c/records.hpp"
#include "bindings/c/services.hpp"
#include "peerq/base/input.hpp"
#include "peerq/dead_letter.hpp"
#include "peerq/detail/enum_words.hpp"

namespace peerq::c {

namespace {

/// Reads `timeout` as the last option of `call`, and returns the queue on which to make that call.
Queue queue_for(std::string_view call, const peerq_queue* queue, OptionReader& in) {
  const std::optional<Milliseconds> timeout = read_timeout(in);
  in.finish(call);
  const Queue& plain = with_nothing_ahead(queue);
  return timeout ? plain.within(*timeout) : plain;
}

/// The same for a call that has no other option.
Queue queue_for(std::string_view call, const peerq_queue* queue, const peerq_options* options) {
  OptionReader in(options);
  return queue_for(call, queue, in);
}

/// Reads the word of an enumerator from `First` on.
template <class Enum, Enum First = Enum{}>
Result<Enum> read_enumerator(std::string_view text) {
  const auto index = detail::input::read_word(text, detail::enum_words(First));
  if (!index) return index.error();
  return static_cast<Enum>(static_cast<std::size_t>(First) + *index);
}

/// Reads what `PeekOptions` and `ListOptions` have in common.
template <class Options>
Options read_page_options(OptionReader& in) {
  Options page;
  page.after = in.number("after", 0, UINT64_MAX).value_or(page.after);
  page.max_messages = in.number("max_messages", 1, limits::page_max).value_or(page.max_messages);
  in.flag("with_body", page.with_body);
  in.flag("stale_ok", page.stale_ok);
  return page;
}

/// Reads the remaining options of a listing, and returns the record of the page that `read` gets.
template <class Read>
std::unique_ptr<RecordHandle> page_record(std::string_view call, const peerq_queue* queue, OptionReader& in,
                                          Read read) {
  bool is_packed = false;
  in.flag("packed", is_packed);
  ListPage page = read(queue_for(call, queue, in)).value();
  if (!is_packed) return make_record(page);
  const std::vector<MessageSummary> messages = std::exchange(page.messages, {});
  auto record = make_record(page);
  RecordWriter(*record).put_packed("messages", messages);
  return record;
}

/// An empty value, as from an unset variable, must not mean the same as none.
std::optional<std::string> read_selection(OptionReader& in, std::string_view name) {
  const std::string* const queue = in.value(name);
  if (queue == nullptr) return std::nullopt;
  if (queue->empty())
    refuse(errc::invalid_argument, std::string(name) + " is empty; name a queue, or leave it out");
  return *queue;
}

RedriveOptions read_redrive_options(OptionReader& in) {
  RedriveOptions redrive;
  redrive.target = read_selection(in, "target").value_or("");
  in.flag("all_messages", redrive.all_messages);
  redrive.source = read_selection(in, "source");
  std::vector<std::string> causes;
  if (const std::string* const list = in.value("causes")) {
    append_list(*list, causes);
    if (causes.empty()) refuse(errc::invalid_argument, "causes is empty; leave it out to redrive all");
  }
  for (const std::string& word : causes) {
    const auto cause = read_enumerator<FailureCause, FailureCause::attempts>(word);
    redrive.causes.push_back(OptionReader::named("causes", cause));
  }
  redrive.rate = in.parsed("rate", detail::input::read_whole_rate).value_or(0);
  redrive.max_messages = in.number("max_messages", 0, UINT64_MAX).value_or(0);
  return redrive;
}

std::vector<MessageId> read_message_ids(const char* const* texts, std::size_t count) {
  std::vector<MessageId> ids;
  if (count > ids.max_size()) refuse_argument("count", "is too large");
  if (count > 0 && texts == nullptr) refuse_argument("ids", "is null");
  for (std::size_t i = 0; i < count; ++i) ids.push_back(id_argument(texts[i], fmt::format("ids[{}]", i)));
  return ids;
}

int change_group(Result<void> (Queue::*change)(std::string_view) const, const peerq_queue* queue,
                 const void* group_id, std::size_t size, const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    const Queue of = queue_for("a change of a group", queue, options);
    (of.*change)(bytes_argument(group_id, size, "group_id")).value();
  });
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_queue_list(peerq_queue* queue, const peerq_options* options, peerq_record** page,
                     peerq_error** error) {
  return returning(page, "page", error, [&] {
    OptionReader in(options);
    auto listing = read_page_options<ListOptions>(in);
    listing.status = in.parsed("status", read_enumerator<MessageStatus>);
    return page_record("list", queue, in, [&](const Queue& of) { return of.list(listing); });
  });
}

int peerq_queue_peek(peerq_queue* queue, const peerq_options* options, peerq_record** page,
                     peerq_error** error) {
  return returning(page, "page", error, [&] {
    OptionReader in(options);
    const auto peeking = read_page_options<PeekOptions>(in);
    return page_record("peek", queue, in, [&](const Queue& of) { return of.peek(peeking); });
  });
}

int peerq_queue_get(peerq_queue* queue, const char* id, const peerq_options* options, peerq_record** message,
                    peerq_error** error) {
  return returning_record(message, "message", error, [&] {
    OptionReader in(options);
    GetOptions getting;
    in.flag("stale_ok", getting.stale_ok);
    const Queue of = queue_for("get", queue, in);
    return of.get(id_argument(id, "id"), getting);
  });
}

int peerq_queue_explain(peerq_queue* queue, const char* id, const peerq_options* options,
                        peerq_record** explanation, peerq_error** error) {
  return returning_record(explanation, "explanation", error, [&] {
    return queue_for("explain", queue, options).explain(id_argument(id, "id"));
  });
}

int peerq_queue_kick(peerq_queue* queue, const char* const* ids, size_t count, const peerq_options* options,
                     uint64_t* kicked, peerq_error** error) {
  store_optional(kicked, 0);
  return guarded(error, [&] {
    const Queue of = queue_for("kick", queue, options);
    const std::vector<MessageId> parked = read_message_ids(ids, count);
    std::uint64_t total = 0;
    const Result<void> result = peerq::detail::execute_in_batches<peerq::engine::Kick>(
        *peerq::detail::Access::handle(of), parked, total);
    store_optional(kicked, total);
    if (!result && total > 0) throw PartialFailure(result.error());
    result.value();
  });
}

int peerq_queue_kick_all(peerq_queue* queue, const peerq_options* options, uint64_t* kicked,
                         peerq_error** error) {
  return counting(kicked, error, [&] {
    OptionReader in(options);
    const auto most = in.number("max_messages", 1, limits::batch_max).value_or(limits::batch_max);
    const Queue of = queue_for("kick_all", queue, in);
    return of.kick_all(static_cast<std::uint32_t>(most)).value();
  });
}

int peerq_queue_retry_now(peerq_queue* queue, const char* const* ids, size_t count,
                          const peerq_options* options, uint64_t* retried, peerq_error** error) {
  return counting(retried, error, [&] {
    const Queue of = queue_for("retry_now", queue, options);
    return of.retry_now(read_message_ids(ids, count)).value();
  });
}

int peerq_queue_retry_all_now(peerq_queue* queue, const peerq_options* options, uint64_t* retried,
                              peerq_error** error) {
  return counting(retried, error,
                  [&] { return queue_for("retry_all_now", queue, options).retry_all_now().value(); });
}

int peerq_queue_cancel(peerq_queue* queue, const char* id, const peerq_options* options, int* removed,
                       peerq_error** error) {
  return counting(removed, error, [&] {
    return !queue_for("cancel", queue, options).cancel(id_argument(id, "id")).value().already_gone;
  });
}

int peerq_queue_cancel_running(peerq_queue* queue, const char* id, const peerq_options* options, int* removed,
                               peerq_error** error) {
  return counting(removed, error, [&] {
    const Queue of = queue_for("cancel_running", queue, options);
    return !of.cancel_running(id_argument(id, "id")).value().already_gone;
  });
}

int peerq_queue_cancel_by_key(peerq_queue* queue, const void* key, size_t size, const peerq_options* options,
                              int* removed, peerq_error** error) {
  return counting(removed, error, [&] {
    OptionReader in(options);
    std::string group_id;
    in.bytes("group_id", group_id);
    const Queue of = queue_for("cancel_by_key", queue, in);
    return !of.cancel_by_key(bytes_argument(key, size, "key"), group_id).value().already_gone;
  });
}

int peerq_queue_duplicates(peerq_queue* queue, const peerq_options* options, uint64_t* count,
                           peerq_error** error) {
  return counting(count, error, [&] { return queue_for("duplicates", queue, options).duplicates().value(); });
}

int peerq_queue_retry_dead_letter(peerq_queue* queue, const char* id, const peerq_options* options,
                                  peerq_record** retried, peerq_error** error) {
  return returning_record(retried, "retried", error, [&] {
    OptionReader in(options);
    const std::string target = read_selection(in, "target").value_or("");
    const Queue from = queue_for("retry_dead_letter", queue, in);
    return retry_dead_letter(from, id_argument(id, "id"), target);
  });
}

int peerq_queue_redrive(peerq_queue* queue, const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] {
    OptionReader in(options);
    const RedriveOptions redrive = read_redrive_options(in);
    queue_for("redrive", queue, in).redrive(redrive).value();
  });
}

int peerq_queue_redrive_dry_run(peerq_queue* queue, const peerq_options* options, uint64_t* count,
                                peerq_error** error) {
  return counting(count, error, [&] {
    OptionReader in(options);
    const RedriveOptions redrive = read_redrive_options(in);
    return queue_for("redrive_dry_run", queue, in).redrive_dry_run(redrive).value();
  });
}

int peerq_queue_redrive_status(peerq_queue* queue, const peerq_options* options, peerq_record** status,
                               peerq_error** error) {
  return guarded(error, [&] {
    auto& out = output(status, "status");
    const auto last = queue_for("redrive_status", queue, options).redrive_status().value();
    if (last) out = hand_over(make_record(*last));
  });
}

int peerq_queue_stop_redrive(peerq_queue* queue, const peerq_options* options, peerq_error** error) {
  return guarded(error, [&] { queue_for("stop_redrive", queue, options).stop_redrive().value(); });
}

int peerq_queue_put_schedule(peerq_queue* queue, const char* name, const char* specification,
                             const void* body, size_t size, const peerq_options* options,
                             peerq_error** error) {
  return guarded(error, [&] {
    ScheduleOptions schedule;
    schedule.specification = text_argument(specification, "specification");
    schedule.body = bytes_argument(body, size, "body");
    OptionReader in(options);
    in.text("zone", schedule.zone);
    schedule.missed = in.parsed("missed", read_enumerator<MissedRuns>).value_or(schedule.missed);
    read_message_options(in, schedule.message);
    queue_for("put_schedule", queue, in).put_schedule(text_argument(name, "name"), schedule).value();
  });
}

int peerq_queue_schedules(peerq_queue* queue, const peerq_options* options, peerq_record** schedules,
                          peerq_error** error) {
  return returning_record(schedules, "schedules", error,
                          [&] { return queue_for("schedules", queue, options).schedules(); });
}

int peerq_queue_remove_schedule(peerq_queue* queue, const char* name, const peerq_options* options,
                                int* removed, peerq_error** error) {
  return counting(removed, error, [&] {
    const Queue of = queue_for("remove_schedule", queue, options);
    return of.remove_schedule(text_argument(name, "name")).value();
  });
}

int peerq_queue_list_groups(peerq_queue* queue, const peerq_options* options, peerq_record** page,
                            peerq_error** error) {
  return returning_record(page, "page", error, [&] {
    OptionReader in(options);
    ListGroupsOptions listing;
    listing.state = in.parsed("state", read_enumerator<GroupState>);
    in.bytes("after", listing.after);
    listing.max_groups = in.number("max_groups", 1, limits::page_max).value_or(listing.max_groups);
    return queue_for("list_groups", queue, in).list_groups(listing);
  });
}

int peerq_queue_pause_group(peerq_queue* queue, const void* group_id, size_t size,
                            const peerq_options* options, peerq_error** error) {
  return change_group(&Queue::pause_group, queue, group_id, size, options, error);
}

int peerq_queue_resume_group(peerq_queue* queue, const void* group_id, size_t size,
                             const peerq_options* options, peerq_error** error) {
  return change_group(&Queue::resume_group, queue, group_id, size, options, error);
}

int peerq_queue_park_group(peerq_queue* queue, const void* group_id, size_t size,
                           const peerq_options* options, peerq_error** error) {
  return change_group(&Queue::park_group, queue, group_id, size, options, error);
}

int peerq_queue_resume_parked_group(peerq_queue* queue, const void* group_id, size_t size,
                                    const peerq_options* options, peerq_error** error) {
  return change_group(&Queue::resume_parked_group, queue, group_id, size, options, error);
}

int peerq_queue_resume_parked_groups(peerq_queue* queue, const peerq_options* options, uint64_t* resumed,
                                     peerq_error** error) {
  return counting(resumed, error, [&] {
    OptionReader in(options);
    ResumeGroupsOptions wanted;
    in.flag("all_groups", wanted.all_groups);
    return queue_for("resume_parked_groups", queue, in).resume_parked_groups(wanted).value();
  });
}
