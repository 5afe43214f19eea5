#include "http/sqs/protocol/shapes.hpp"

#include <algorithm>
#include <array>

#include "http/sqs/protocol/limits.hpp"

namespace peerq::http::sqs::protocol {
namespace {
namespace shapes {

constexpr Member text(std::string_view name) { return {name}; }
constexpr Member integer(std::string_view name) { return {name, ValueType::integer}; }
constexpr Member list(std::string_view name, std::string_view element, ValueType type = ValueType::string) {
  return {name, type, Container::list, element};
}
constexpr Member message_text(std::string_view name, bool is_in_batch) {
  return {.name = name, .fails_alone = is_in_batch};
}
constexpr Member map(std::string_view name, std::string_view element) {
  return {.name = name, .container = Container::map, .element_name = element, .accepts_literal = true};
}
constexpr Member of(const Structure& structure, Member member) {
  member.type = ValueType::structure;
  member.structure = &structure;
  return member;
}
constexpr Member required(Member member) {
  member.required = true;
  return member;
}

constexpr std::array attribute_members = {
    required(text("DataType")), Member{.name = "StringValue", .accepts_literal = true, .fails_alone = true},
    Member{"BinaryValue", ValueType::blob}, list("StringListValues", "StringListValue"),
    list("BinaryListValues", "BinaryListValue", ValueType::blob)};
constexpr Structure attribute{attribute_members};

constexpr Member url = required(text("QueueUrl"));
constexpr Member id = required(text("Id"));
constexpr Member receipt = required(text("ReceiptHandle"));

/// A message to send, after the member that says where it belongs.
constexpr auto message_after(Member first, bool is_in_batch) {
  return std::array{first,
                    required(message_text("MessageBody", is_in_batch)),
                    integer("DelaySeconds"),
                    of(attribute, map("MessageAttributes", "MessageAttribute")),
                    of(attribute, map("MessageSystemAttributes", "MessageSystemAttribute")),
                    message_text("MessageDeduplicationId", is_in_batch),
                    message_text("MessageGroupId", is_in_batch)};
}
constexpr auto batch_of(const Structure& entry, std::string_view element) {
  return std::array{url, required(of(entry, list("Entries", element)))};
}

constexpr auto send_entry_members = message_after(id, true);
constexpr Structure send_entry{send_entry_members};
constexpr std::array delete_entry_members = {id, receipt};
constexpr Structure delete_entry{delete_entry_members};
constexpr std::array change_entry_members = {id, receipt, integer("VisibilityTimeout")};
constexpr Structure change_entry{change_entry_members};

constexpr std::array only_url = {url};
constexpr std::array add_permission = {url, required(text("Label")),
                                       required(list("AWSAccountIds", "AWSAccountId")),
                                       required(list("Actions", "ActionName"))};
constexpr std::array cancel_move = {required(text("TaskHandle"))};
constexpr std::array change = {url, receipt, required(integer("VisibilityTimeout"))};
constexpr auto change_batch = batch_of(change_entry, "ChangeMessageVisibilityBatchRequestEntry");
constexpr std::array create = {required(text("QueueName")), map("Attributes", "Attribute"),
                               map("tags", "Tag")};
constexpr std::array delete_one = {url, receipt};
constexpr auto delete_batch = batch_of(delete_entry, "DeleteMessageBatchRequestEntry");
constexpr std::array get_attributes = {url, list("AttributeNames", "AttributeName")};
constexpr std::array get_url = {required(text("QueueName")), text("QueueOwnerAWSAccountId")};
constexpr std::array list_sources = {url, text("NextToken"), integer("MaxResults")};
constexpr std::array list_moves = {required(text("SourceArn")), integer("MaxResults")};
constexpr std::array list_queues = {text("QueueNamePrefix"), text("NextToken"), integer("MaxResults")};
constexpr std::array receive = {url,
                                list("AttributeNames", "AttributeName"),
                                list("MessageSystemAttributeNames", "MessageSystemAttributeName"),
                                list("MessageAttributeNames", "MessageAttributeName"),
                                integer("MaxNumberOfMessages"),
                                integer("VisibilityTimeout"),
                                integer("WaitTimeSeconds"),
                                text("ReceiveRequestAttemptId")};
constexpr std::array remove_permission = {url, required(text("Label"))};
constexpr auto send_one = message_after(url, false);
constexpr auto send_batch = batch_of(send_entry, "SendMessageBatchRequestEntry");
constexpr std::array set_attributes = {url, required(map("Attributes", "Attribute"))};
constexpr std::array start_move = {required(text("SourceArn")), text("DestinationArn"),
                                   integer("MaxNumberOfMessagesPerSecond")};
constexpr std::array tag = {url, required(map("Tags", "Tag"))};
constexpr std::array untag = {url, required(list("TagKeys", "TagKey"))};

constexpr std::array<ActionShape, 24> actions = {{
    {"AddPermission", {add_permission}, false},
    {"CancelMessageMoveTask", {cancel_move}, true},
    {"ChangeMessageVisibility", {change}, false},
    {"ChangeMessageVisibilityBatch", {change_batch}, true},
    {"CreateQueue", {create}, true},
    {"DeleteMessage", {delete_one}, false},
    {"DeleteMessageBatch", {delete_batch}, true},
    {"DeleteQueue", {only_url}, false},
    {"GetCallerIdentity", {}, true, true},
    {"GetQueueAttributes", {get_attributes}, true},
    {"GetQueueUrl", {get_url}, true},
    {"ListDeadLetterSourceQueues", {list_sources}, true},
    {"ListMessageMoveTasks", {list_moves}, true},
    {"ListQueueTags", {only_url}, true},
    {"ListQueues", {list_queues}, true},
    {"PurgeQueue", {only_url}, false},
    {"ReceiveMessage", {receive}, true},
    {"RemovePermission", {remove_permission}, false},
    {"SendMessage", {send_one}, true},
    {"SendMessageBatch", {send_batch}, true},
    {"SetQueueAttributes", {set_attributes}, false},
    {"StartMessageMoveTask", {start_move}, true},
    {"TagQueue", {tag}, false},
    {"UntagQueue", {untag}, false},
}};

}  // namespace shapes
}  // namespace

const Member* Structure::find(std::string_view name) const noexcept {
  const auto found = std::ranges::find(members, name, &Member::name);
  return found == members.end() ? nullptr : &*found;
}

const ActionShape* find_action(std::string_view name) noexcept {
  const auto found = std::ranges::find(shapes::actions, name, &ActionShape::name);
  return found == shapes::actions.end() ? nullptr : &*found;
}

Refusal check_required(const Structure& structure, const nlohmann::json& object) {
  for (const Member& member : structure.members) {
    if (member.required && !object.contains(member.name)) {
      return refuse(ErrorCode::missing_parameter,
                    {"The request must contain the parameter ", member.name, "."});
    }
  }
  return {};
}

SqsError unknown_action(std::string_view name) {
  return refuse(ErrorCode::invalid_action, {"The action ", excerpt(name), " is not part of the SQS API."});
}

SqsError unknown_parameter(std::string_view name) {
  return refuse(ErrorCode::invalid_parameter_value,
                {"The parameter ", excerpt(name), " is not valid for this action."});
}

SqsError repeated_parameter(std::string_view name) {
  return refuse(ErrorCode::invalid_parameter_value, {excerpt(name), " is given more than once."});
}

SqsError malformed_body() {
  return refuse(ErrorCode::invalid_message_contents,
                {"MessageBody is not valid UTF-8. It may have been cut inside a character."});
}

SqsError too_many_parameters() {
  return refuse(ErrorCode::invalid_parameter_value,
                {"The request has more than ", std::to_string(max_parameters), " parameters."});
}

SqsError wrong_type(std::string_view name, ValueType expected) {
  constexpr std::array<std::string_view, 4> descriptions = {"a UTF-8 string", "a 32-bit integer",
                                                            "base64 text", "a structure"};
  return refuse(ErrorCode::invalid_parameter_value, {"The value of ", excerpt(name), " must be ",
                                                     descriptions[static_cast<std::size_t>(expected)], "."});
}

}  // namespace peerq::http::sqs::protocol
