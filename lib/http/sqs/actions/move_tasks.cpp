// Message move tasks, which are the node's redrives.

#include <fmt/format.h>

#include "http/encoding.hpp"
#include "http/sqs/actions/management.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

/// A queue has one redrive at a time, so the start time identifies its task on every peer.
std::string task_id(const RedriveStatus& status) {
  return fmt::format("00000000-0000-4000-8000-{:012x}", epoch_milliseconds(status.started));
}

/// It has the form that SQS gives it, which some tools decode.
std::string task_handle(const Call& request, std::string_view queue, const RedriveStatus& status) {
  return base64_encode(fmt::format(R"({{"taskId":"{}","sourceArn":"{}"}})", task_id(status),
                                   queue_arn(request.region, queue)));
}

struct MoveTaskName {
  std::string source;
  std::string id;
};

std::optional<MoveTaskName> parse_task_handle(std::string_view handle) {
  const std::string text = base64_decode(handle.substr(0, task_handle_size_max)).value_or("");
  const nlohmann::json members = nlohmann::json::parse(text, nullptr, false);
  if (auto source = queue_name_in_arn(string_of(members, "sourceArn")))
    return MoveTaskName{std::move(*source), std::string(string_of(members, "taskId"))};
  return std::nullopt;
}

/// The move actions report a missing queue differently from all others.
SqsError move_error(const Error& error) {
  SqsError refusal = to_sqs_error(error);
  if (refusal.code == ErrorCode::queue_does_not_exist) refusal.code = ErrorCode::resource_not_found;
  return refusal;
}

std::string queue_in_parameter(const nlohmann::json& input, std::string_view parameter) {
  const std::string_view arn = string_of(input, parameter);
  if (auto name = queue_name_in_arn(arn)) return std::move(*name);
  throw invalid_parameter(
      fmt::format("{} is {}, which is not the ARN of a queue", parameter, quoted_input(arn)));
}

Result<std::optional<RedriveStatus>> read_redrive(UserHandle service, const std::string& name) {
  const auto queue = service.open_queue(name);
  return queue ? queue->redrive_status() : queue.error();
}

/// The answer depends on queues that the user may not see, so only a user who may start the task gets it.
void check_move_source(const ManagementCall& call, const std::string& name) {
  if (!call.node.rights(call.request.user, name).has(Right::manage)) return;  // `redrive` refuses
  if (is_dead_letter_queue(call, name)) return;
  throw invalid_parameter(fmt::format("queue \"{}\" is not the dead-letter queue of any queue", name));
}

/// A user who may start and cancel a task also learns its handle and progress, even without the `look` right.
Result<std::optional<RedriveStatus>> read_managed_redrive(const ManagementCall& call,
                                                          const std::string& name) {
  if (!call.node.rights(call.request.user, name).has(Right::manage))
    return Error(errc::permission_denied,
                 fmt::format(R"(the user needs the "manage" right on queue "{}")", name));
  return read_redrive(call.node.as(UserIdentity()), name);
}

const char* task_status(const RedriveStatus& status) noexcept {
  if (!status.finished) return "RUNNING";
  if (status.stopped) return "CANCELLED";
  return status.failed + status.skipped > 0 ? "FAILED" : "COMPLETED";
}

nlohmann::json task_json(const Call& request, const std::string& source, const RedriveStatus& status) {
  nlohmann::json task;
  task["Status"] = task_status(status);
  task["SourceArn"] = queue_arn(request.region, source);
  task["StartedTimestamp"] = epoch_milliseconds(status.started);
  task["ApproximateNumberOfMessagesMoved"] = status.moved;
  // SQS counts the messages that were there at the start, including those that could not be moved.
  task["ApproximateNumberOfMessagesToMove"] = status.total + status.failed + status.skipped;
  if (!status.target.empty()) task["DestinationArn"] = queue_arn(request.region, status.target);
  if (status.rate != 0) task["MaxNumberOfMessagesPerSecond"] = status.rate;
  if (!status.finished) {
    task["TaskHandle"] = task_handle(request, source, status);
  } else if (!status.stopped && status.last_error == errc::queue_deleted) {
    task["FailureReason"] = describe(ErrorCode::queue_does_not_exist).query_code;
  } else if (!status.stopped && status.failed > 0) {
    task["FailureReason"] =
        fmt::format("{} of the messages stayed: {}", status.failed, text_of(status.last_error));
  } else if (!status.stopped && status.skipped > 0) {
    task["FailureReason"] = "CouldNotDetermineMessageSource";
  }
  return task;
}

}  // namespace

nlohmann::json start_message_move_task(ManagementCall& call) {
  const nlohmann::json& input = call.request.input;
  check_integer(input, "MaxNumberOfMessagesPerSecond", moves_per_second);
  const auto source = queue_in_parameter(input, "SourceArn");
  RedriveOptions options;
  options.rate = static_cast<std::uint32_t>(integer_of(input, "MaxNumberOfMessagesPerSecond").value_or(0));
  if (!string_of(input, "DestinationArn").empty()) {
    options.target = queue_in_parameter(input, "DestinationArn");
    options.all_messages = true;
  }
  const auto queue = need(call.service.open_queue(source), move_error);
  check_move_source(call, source);
  need(queue.redrive(options), move_error);
  const auto status = need(read_managed_redrive(call, source), move_error);
  if (!status) throw move_error(errc::queue_deleted);
  if (!options.target.empty()) call.move_destinations.note(source, status->started, options.target);
  return {{"TaskHandle", task_handle(call.request, source, *status)}};
}

nlohmann::json cancel_message_move_task(ManagementCall& call) {
  const auto task = parse_task_handle(string_of(call.request.input, "TaskHandle"));
  if (!task) throw invalid_parameter("TaskHandle is not the handle of a move task");
  const std::string& source = task->source;
  const auto queue = need(call.service.open_queue(source), move_error);
  const auto before = need(read_managed_redrive(call, source), move_error);
  if (!before || before->finished || task_id(*before) != task->id)
    throw SqsError{ErrorCode::resource_not_found, "no running task has this TaskHandle"};
  need(queue.stop_redrive(), move_error);
  const auto after = read_managed_redrive(call, source).value_or(std::nullopt);
  return {{"ApproximateNumberOfMessagesMoved", after.value_or(*before).moved}};
}

nlohmann::json list_message_move_tasks(ManagementCall& call) {
  check_integer(call.request.input, "MaxResults", move_tasks_per_page);
  const auto source = queue_in_parameter(call.request.input, "SourceArn");
  auto status = need(read_redrive(call.node.as(call.request.user), source), move_error);
  if (status && status->target.empty()) status->target = call.move_destinations.find(source, status->started);
  nlohmann::json output;
  output["Results"] = nlohmann::json::array();
  if (status) output["Results"].push_back(task_json(call.request, source, *status));
  return output;
}

}  // namespace peerq::http::sqs
