#include "http/sqs/protocol/responses.hpp"

#include <array>
#include <boost/json/src.hpp>  // compiles Boost.JSON, under the private name of Boost
#include <utility>

#include "http/encoding.hpp"

namespace peerq::http::sqs::protocol {
namespace {

class XmlWriter {
 public:
  /// `action` gives the entries of a batch result their name.
  XmlWriter(std::string root, std::string_view action, bool is_of_sts = false)
      : root_(std::move(root)), action_(action) {
    xml_.reserve(1'024);
    xml_.append(R"(<?xml version="1.0" encoding="UTF-8"?><)").append(root_);
    xml_.append(is_of_sts ? R"( xmlns="https://sts.amazonaws.com/doc/2011-06-15/">)"
                          : R"( xmlns="http://queue.amazonaws.com/doc/2012-11-05/">)");
  }

  void open(std::string_view name) { ((xml_ += '<') += name) += '>'; }
  void close(std::string_view name) { ((xml_ += "</") += name) += '>'; }

  void text_element(std::string_view name, std::string_view text) {
    open(name);
    escape(text);
    close(name);
  }

  /// Writes a scalar, or a structure with its members.
  void element(std::string_view name, const nlohmann::json& value) {
    if (value.is_null()) {
      ((xml_ += '<') += name) += "/>";
      return;
    }
    open(name);
    if (value.is_string()) {
      escape(value.get_ref<const std::string&>());
    } else if (value.is_object()) {
      for (const auto& [key, item] : value.get_ref<const nlohmann::json::object_t&>()) member(key, item);
    } else if (value.is_number() || value.is_boolean()) {
      xml_ += value.dump();
    }
    close(name);
  }

  std::string finish() {
    close(root_);
    return std::move(xml_);
  }

 private:
  void member(std::string_view name, const nlohmann::json& value) {
    if (value.is_array()) {
      const std::string item_name = list_element_name(name);
      for (const nlohmann::json& item : value) element(item_name, item);
    } else if (value.is_object()) {
      // Attributes, MessageAttributes or Tags: no result has a structure directly within a structure.
      const std::string_view entry_name = name.substr(0, name.size() - 1);
      for (const auto& [key, item] : value.get_ref<const nlohmann::json::object_t&>()) {
        open(entry_name);
        text_element(name == "Tags" ? "Key" : "Name", key);
        element("Value", item);
        close(entry_name);
      }
    } else if (!value.is_null()) {
      element(name, value);
    }
  }

  std::string list_element_name(std::string_view list) const {
    if (list == "Successful" || list == "Results") return concatenate({action_, "ResultEntry"});
    if (list == "Failed") return "BatchResultErrorEntry";
    if (list == "queueUrls") return "QueueUrl";
    return std::string(list.substr(0, list.size() - 1));
  }

  static std::string_view entity_for(char c) {
    switch (c) {
      case '<': return "&lt;";
      case '>': return "&gt;";
      case '&': return "&amp;";
      case '"': return "&quot;";
      case '\r': return "&#xD;";  // A parser would turn a literal one into a line feed.
      default: return {};
    }
  }

  void escape(std::string_view text) {
    std::size_t written = 0;
    for (std::size_t i = 0; i < text.size();) {
      std::string_view replacement = entity_for(text[i]);
      if (replacement.empty()) {
        const bool printable = text[i] >= ' ' && text[i] <= '~';
        const std::size_t length = printable ? 1 : xml_character_length(text.substr(i));
        i += length;
        if (length != 0) continue;
        replacement = "\xef\xbf\xbd";
      }
      xml_.append(text.substr(written, i - written)).append(replacement);
      written = ++i;
    }
    xml_.append(text.substr(written));
  }

  const std::string root_;
  const std::string_view action_;
  std::string xml_;
};

/// Like `dump`, which is several times slower for long strings. Boost.JSON gets the strings one by one,
/// because a document of its own would copy every message body.
struct JsonWriter {
  boost::json::serializer serializer;
  std::string text;

  void write(const std::string& value) {
    if (!is_utf8(value)) return dump(value);
    write_utf8(value);
  }

  void write_utf8(const std::string& value) {
    // The serializer is fast only up to the first escape, so it starts afresh with each piece of the string.
    constexpr std::size_t piece_size = 256;
    std::array<char, 6 * piece_size + 2> quoted;
    if (value.size() > piece_size) text.reserve(text.size() + value.size() + value.size() / 4);
    text += '"';
    for (std::size_t at = 0; at < value.size(); at += piece_size) {
      serializer.reset(boost::json::string_view(value).substr(at, piece_size));
      text.append(&quoted[1], serializer.read(quoted.data(), quoted.size()).size() - 2);
    }
    text += '"';
  }

  void write(const nlohmann::json& value) {
    if (value.is_string()) return write(value.get_ref<const std::string&>());
    if (!value.is_structured() || value.empty()) return dump(value);
    text += value.is_object() ? '{' : '[';
    for (auto item = value.begin(); item != value.end(); ++item) {
      if (value.is_object()) {
        write(item.key());
        text += ':';
      }
      if (value.is_object() && item->is_string() && item.key() == "Body") {
        write_utf8(item->get_ref<const std::string&>());
      } else {
        write(*item);
      }
      text += ',';
    }
    text.back() = value.is_object() ? '}' : ']';
  }

  void dump(const nlohmann::json& value) {
    text += value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  }
};

std::string json_text(const nlohmann::json& value) {
  if (value.is_null()) return "{}";
  JsonWriter writer;
  writer.write(value);
  return std::move(writer.text);
}

/// Converts a result for `Protocol::query_as_json`, in which a map is a list of pairs and two lists have
/// other names.
nlohmann::json query_json_of(const nlohmann::json& value) {
  if (!value.is_structured()) return value;
  nlohmann::json converted(value.type());
  if (value.is_array()) {
    for (const nlohmann::json& item : value) converted.push_back(query_json_of(item));
    return converted;
  }
  for (const auto& [name, member] : value.get_ref<const nlohmann::json::object_t&>()) {
    nlohmann::json& target = converted[name == "Messages"    ? "messages"
                                       : name == "QueueUrls" ? "queueUrls"
                                                             : name];
    if (!member.is_object()) {
      target = query_json_of(member);
      continue;
    }
    for (const auto& [key, item] : member.get_ref<const nlohmann::json::object_t&>()) {
      nlohmann::json& pair = target.emplace_back();
      pair[name == "Tags" ? "Key" : "Name"] = key;
      pair["Value"] = item;
    }
  }
  return converted;
}

const char* content_type_of(Protocol protocol) noexcept {
  if (protocol == Protocol::query) return "text/xml";
  return protocol == Protocol::json ? "application/x-amz-json-1.0" : "application/json";
}

/// Amazon's text for a missing queue depends on the protocol. A `client_message` follows it.
std::string error_text_in(Protocol protocol, const SqsError& error) {
  if (error.code != ErrorCode::queue_does_not_exist) return error.text_for_client();
  std::string text = "The specified queue does not exist";
  text += protocol == Protocol::json ? "." : " for this wsdl version.";
  if (!error.client_message.empty()) text += " " + error.client_message;
  return text;
}

Response response_without_body(Protocol protocol, const std::string& request_id) {
  Response response;
  response.content_type = content_type_of(protocol);
  response.headers.emplace_back("x-amzn-RequestId", request_id);
  return response;
}

}  // namespace

Response result_response(Protocol protocol, const ActionShape& action, const nlohmann::json& output) {
  const std::string request_id = random_uuid();
  Response response = response_without_body(protocol, request_id);
  if (protocol == Protocol::json) {
    response.body = json_text(output);
    return response;
  }
  // A GET can receive messages, so no cache may answer it.
  response.headers.emplace_back("Cache-Control", "no-store");
  if (protocol == Protocol::query_as_json) {
    nlohmann::json body;
    nlohmann::json& root = body[concatenate({action.name, "Response"})];
    if (action.has_result)
      root[concatenate({action.name, "Result"})] =
          output.is_null() ? nlohmann::json::object() : query_json_of(output);
    root["ResponseMetadata"]["RequestId"] = request_id;
    response.body = json_text(body);
    return response;
  }
  XmlWriter xml(concatenate({action.name, "Response"}), action.name, action.is_of_sts);
  if (action.has_result) xml.element(concatenate({action.name, "Result"}), output);
  xml.open("ResponseMetadata");
  xml.text_element("RequestId", request_id);
  xml.close("ResponseMetadata");
  response.body = xml.finish();
  return response;
}

Response error_response(Protocol protocol, const SqsError& error) {
  const ErrorDescription description = describe(error.code);
  const std::string text = error_text_in(protocol, error);
  const std::string_view fault = description.sender_fault ? "Sender" : "Receiver";
  const std::string request_id = random_uuid();
  Response response = response_without_body(protocol, request_id);
  response.status = description.status;
  if (protocol == Protocol::json) {
    nlohmann::json body;
    body["__type"] = concatenate({"com.amazonaws.sqs#", description.json_type});
    body["message"] = text;
    response.body = json_text(body);
    response.headers.emplace_back("x-amzn-query-error", concatenate({description.query_code, ";", fault}));
    return response;
  }
  if (error.code == ErrorCode::unknown_operation) {
    // SQS sends this as XML even to a client that asks for JSON.
    response.content_type = content_type_of(Protocol::query);
    response.body = "<UnknownOperationException/>";
    return response;
  }
  if (protocol == Protocol::query_as_json) {
    nlohmann::json body;
    body["Error"]["Type"] = fault;
    body["Error"]["Code"] = description.query_code;
    body["Error"]["Message"] = text;
    body["RequestId"] = request_id;
    response.body = json_text(body);
    return response;
  }
  XmlWriter xml("ErrorResponse", {});
  xml.open("Error");
  xml.text_element("Type", fault);
  xml.text_element("Code", description.query_code);
  xml.text_element("Message", text);
  xml.element("Detail", nullptr);
  xml.close("Error");
  xml.text_element("RequestId", request_id);
  response.body = xml.finish();
  return response;
}

}  // namespace peerq::http::sqs::protocol
