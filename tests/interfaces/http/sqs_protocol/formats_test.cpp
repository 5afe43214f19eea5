// Encodings, the two request formats and the responses.

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "fixture.hpp"
#include "fuzz_targets.hpp"
#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"
#include "http/sqs/protocol/responses.hpp"
#include "support/paths.hpp"

namespace peerq::test::sqs_protocol {
namespace {

using namespace http;
using namespace http::sqs;

bool body_has(const Fixture& fixture, std::string_view text) { return fixture.response.body.contains(text); }

}  // namespace

TEST_CASE("SQS encodings match the vectors of their standards", "[sqs]") {
  for (const auto& [bytes, text] : http::Headers{
           {"", ""}, {"f", "Zg=="}, {"fo", "Zm8="}, {"foobar", "Zm9vYmFy"}, {"\xfb\xff\xfe", "+//+"}}) {
    CHECK(base64_encode(bytes) == text);
    CHECK(base64_decode(text) == bytes);
  }
  for (const char* text : {"Zg", "Zg=", "Zh==", "Z===", "====", "Zg=a", "Zm8\n", "-__-", "Zm9\xe9"})
    CHECK_FALSE(base64_decode(text));
  CHECK(md5_hex("abc") == "900150983cd24fb0d6963f7d28e17f72");
  CHECK(sha256_hex("") == "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
  CHECK(to_hex(hmac_sha256("Jefe", "what do ya want for nothing?")) ==
        "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
  CHECK(to_hex(hmac_sha256({}, {})) == "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad");
  CHECK(is_xml_text("\t\r\n\x7f\xc2\x80\xed\x9f\xbf\xef\xbf\xbd\xf4\x8f\xbf\xbf"));
  for (const char* text : {"\x01", "\xef\xbf\xbe", "\xef\xbf\xbf"})
    CHECK((is_utf8(text) && !is_xml_text(text)));
  for (const char* text :
       {"\x80", "\xc0\xaf", "\xe0\x9f\xbf", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe2\x82"}) {
    CHECK_FALSE(is_utf8(text));
  }
  CHECK(random_uuid().size() == 36);
  CHECK(random_uuid().substr(13, 2) == "-4");
  CHECK(random_uuid() != random_uuid());
}

TEST_CASE("a character that SQS does not allow is found at every position", "[sqs]") {
  for (std::size_t position = 0; position < 20; ++position) {
    std::string accepted;
    for (int byte = 0; byte < 256; ++byte) {
      std::string text(20, ' ');
      text[position] = static_cast<char>(byte);
      if (is_xml_text(text)) accepted += text[position];
    }
    CHECK(accepted.starts_with("\t\n\r !"));
    CHECK(accepted.size() == 3 + 0x80 - 0x20);
  }
}

TEST_CASE("both SQS protocols are read into the same document", "[sqs]") {
  const std::string document =
      R"({"Entries":[{"DelaySeconds":5,"Id":"a","MessageAttributes":{"k":{"BinaryValue":"AP8=",)"
      R"("DataType":"Binary"}},"MessageBody":"x y+é"},{"Id":"b","MessageBody":""}],"QueueUrl":"u"})";
  Fixture fixture;
  REQUIRE(fixture.json("SendMessageBatch", document) == "ok");
  CHECK(fixture.call->input.dump() == document);
  std::string form = "Action=SendMessageBatch&Version=2012-11-05&QueueUrl=u";
  for (const char* field : {"10.Id=b", "2.Id=a", "10.MessageBody=", "2.MessageBody=x+y%2B%c3%A9",
                            "2.DelaySeconds=5", "2.MessageAttribute.1.Value.DataType=Binary",
                            "2.MessageAttribute.1.Name=k", "2.MessageAttribute.1.Value.BinaryValue=AP8%3D"}) {
    form.append("&SendMessageBatchRequestEntry.").append(field);
  }
  REQUIRE(fixture.query(form) == "ok");
  CHECK(fixture.call->action == "SendMessageBatch");
  CHECK(fixture.call->input.dump() == document);
  REQUIRE(fixture.json("ListQueues", R"({"NextToken":null})") == "ok");
  CHECK(fixture.call->input.dump() == "{}");
  CHECK(fixture.json("ListQueues", "") == "ok");
}

TEST_CASE("the Query protocol accepts the variants that clients send", "[sqs]") {
  Fixture fixture;
  for (const auto& [form, document] :
       http::Headers{{"SetQueueAttributes&Attribute.Name=a&Attribute.Value=1", R"({"Attributes":{"a":"1"}})"},
                     {"GetQueueAttributes&AttributeName=All", R"({"AttributeNames":["All"]})"},
                     {"GetQueueAttributes&AttributeNames=", R"({"AttributeNames":[]})"},
                     {"ReceiveMessage&AttributeName.1=a&MessageSystemAttributeName.1=b",
                      R"({"AttributeNames":["a"],"MessageSystemAttributeNames":["b"]})"},
                     {"TagQueue&Tag.1.Key=a&Tag.1.Value=", R"({"Tags":{"a":""}})"},
                     {"DeleteMessageBatch", R"({"Entries":[]})"}}) {
    INFO(form);
    REQUIRE(fixture.query("Action=" + form, "/000000000000/x/../q") == "ok");
    CHECK(fixture.call->input["QueueUrl"].dump() == R"("http://localhost:9324/000000000000/q")");
    fixture.call->input.erase("QueueUrl");
    CHECK(fixture.call->input.dump() == document);
  }
}

TEST_CASE("unknown SQS parameters are skipped, within a depth limit", "[sqs]") {
  Fixture fixture;
  const std::string document = R"({"Entries":[{"Id":"a","ReceiptHandle":"r"}],"QueueUrl":"u"})";
  REQUIRE(fixture.json(
              "DeleteMessageBatch",
              R"({"a":1.5,"b":{"QueueUrl":[null,true,{"c":"d"}],"e":1},"QueueUrl":"u","f":null,"Entries":)"
              R"([{"g":[],"Id":"a","h":"i","ReceiptHandle":"r","j":{}}],"k":7})") == "ok");
  CHECK(fixture.call->input.dump() == document);
  REQUIRE(fixture.query("Action=DeleteMessageBatch&QueueUrl=u&Colour.1=red&Entries.1.Id=a&Entries.1.Size=2&"
                        "Entries.1.ReceiptHandle=r") == "ok");
  CHECK(fixture.call->input.dump() == document);
  for (const std::size_t excess : {0U, 1U, 100'000U}) {
    const std::size_t depth = protocol::max_skipped_depth + excess;
    CHECK(fixture.json("ListQueues", R"({"a":)" + std::string(depth, '[') + std::string(depth, ']') + "}") ==
          (excess == 0 ? "ok" : "InvalidParameterValue"));
  }
}

TEST_CASE("a form is read as one although it has X-Amz-Target, unless it holds JSON", "[sqs]") {
  Fixture fixture;
  for (const auto& [body, type] : http::Headers{{"Action=GetQueueUrl&QueueName=a", "text/xml"},
                                                {R"({"QueueName":"a"})", "application/x-amz-json-1.0"}}) {
    REQUIRE(fixture.handle({.method = "POST",
                            .path = "/",
                            .headers = {{"host", "localhost"},
                                        {"content-type", "application/x-www-form-urlencoded; charset=utf-8"},
                                        {"x-amz-target", "AmazonSQS.GetQueueUrl"}},
                            .body = body}) == "ok");
    CHECK(fixture.call->input.dump() == R"({"QueueName":"a"})");
    CHECK(fixture.response.content_type == type);
  }
}

TEST_CASE("a queue's URL serves only the actions of a queue", "[sqs]") {
  Fixture fixture;
  CHECK(fixture.query("Action=ListQueues", "/000000000000/q") == "InvalidAction");
  CHECK(fixture.query("Action=ListQueues", "/000000000000/") == "ok");
  (void)fixture.query("", "/000000000000/q");
  CHECK(fixture.response.status == 404);
  CHECK(fixture.response.body == "<UnknownOperationException/>");
}

TEST_CASE("a malformed Query request is refused", "[sqs]") {
  Fixture fixture;
  for (const auto& [form, code] :
       http::Headers{{"", "MissingAction"},
                     {"Action=Fly", "InvalidAction"},
                     {"Action=PurgeQueue", "MissingParameter"},
                     {"Action=ListQueues&NextToken=%4", "MalformedQueryString"},
                     {"Action=ListQueues&Action=PurgeQueue", "InvalidParameterValue"},
                     {"Action=ListQueues&NextToken.1=a", "InvalidParameterValue"},
                     {"Action=ListQueues&NextToken=a&NextToken=b", "InvalidParameterValue"},
                     {"Action=ListQueues&NextToken=%ff", "InvalidParameterValue"},
                     {"Action=ListQueues&MaxResults=1.0", "InvalidParameterValue"},
                     {"Action=SendMessage&QueueUrl=u&MessageBody=%ff", "InvalidMessageContents"},
                     {"Action=TagQueue&QueueUrl=u&Tag.1.Key=a", "MissingParameter"},
                     {"Action=TagQueue&QueueUrl=u&Tag.1.Key=a&Tag.1.Value=&Tag.2.Key=a&Tag.2.Value=",
                      "InvalidParameterValue"},
                     {"Action=DeleteMessageBatch&QueueUrl=u&DeleteMessageBatchRequestEntry.1.Id=a",
                      "MissingParameter"}}) {
    INFO(form);
    CHECK(fixture.query(form) == code);
    CHECK_FALSE(fixture.call);
  }
  CHECK(fixture.handle({.method = "PUT", .path = "/"}) == "InvalidAction");
  CHECK(fixture.response.status == 405);
}

TEST_CASE("a malformed JSON request is refused", "[sqs]") {
  Fixture fixture;
  for (const auto& [members, code] : http::Headers{
           {R"("DelaySeconds":1)", "ok"},
           {R"("DelaySeconds":"1")", "InvalidParameterValue"},
           {R"("DelaySeconds":1.5)", "InvalidParameterValue"},
           {R"("Colour":[1,])", "MalformedInput"},
           {R"("MessageBody":"again")", "InvalidParameterValue"},
           {R"("MessageAttributes":[])", "InvalidParameterValue"},
           {R"("MessageAttributes":{"a":null})", "InvalidParameterValue"},
           {R"("MessageAttributes":{"a":{}})", "MissingParameter"},
           {R"("MessageAttributes":{"a":{"DataType":"Binary","BinaryValue":"!"}})", "InvalidParameterValue"},
           {R"("MessageGroupId":"\ud800")", "MalformedInput"},
           {"\"MessageGroupId\":\"\xff\"", "MalformedInput"},
           {"", "MalformedInput"}}) {
    INFO(members);
    CHECK(fixture.json("SendMessage", R"({"QueueUrl":"u","MessageBody":"b",)" + members + "}") == code);
  }
  CHECK(fixture.json("SendMessage", R"({"QueueUrl":"u","MessageBody":null})") == "MissingParameter");
  CHECK(fixture.json("ListQueues", "null") == "InvalidParameterValue");
  CHECK(fixture.json("UntagQueue", R"({"TagKeys":)" + std::string(100'000, '[')) == "InvalidParameterValue");
  CHECK(fixture.json("Fly", "{}") == "InvalidAction");
  CHECK(fixture.json("ListQueues", R"({"MaxResults":18446744073709551615})") == "InvalidParameterValue");
  for (const char* body : {"{", "{}{}", "{} x", "{/**/}", "\xef\xbb\xbf", " "})
    CHECK(fixture.json("ListQueues", body) == "MalformedInput");
  for (const char* body : {"", " {}\r\n", "\xef\xbb\xbf{}"}) CHECK(fixture.json("ListQueues", body) == "ok");
}

TEST_CASE("JSON strings keep their characters in a request and in a response", "[sqs]") {
  std::string text;
  while (text.size() < 20'000)
    text += "plain text of more than one block \"\\/\t\r\n\x01\x7f\xc3\xa9\xf0\x9f\x98\x80";
  const nlohmann::json input{{"QueueUrl", "u"}, {"Tags", {{text, text}}}};
  Fixture fixture;
  for (const bool only_ascii : {false, true}) {
    REQUIRE(fixture.json("TagQueue", input.dump(-1, ' ', only_ascii)) == "ok");
    CHECK(fixture.call->input == input);
  }

  const nlohmann::json output{{text, {text, 1, true, nlohmann::json::array(), nlohmann::json::object()}},
                              {"bad\xff", "bad\xc3"}};
  const auto response =
      protocol::result_response(protocol::Protocol::json, *protocol::find_action("TagQueue"), output);
  CHECK(response.body == output.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

TEST_CASE("a JSON string may have an escape or a multi-byte character at any offset", "[sqs]") {
  Fixture fixture;
  for (const char* special :
       {"\"", "\\", "\b\f", "\x1f", " ", "\xdf\xbf", "\xe0\xa0\x80", "\xf4\x8f\xbf\xbf"}) {
    for (std::size_t offset = 0; offset <= 33; ++offset) {
      const std::string text = std::string(offset, 'a') + special + std::string(33 - offset, 'b');
      const nlohmann::json document{{"QueueName", text}};
      REQUIRE(fixture.json("GetQueueUrl", document.dump(-1, ' ', true)) == "ok");
      CHECK(fixture.call->input == document);
      fixture.outcome.output = document;
      REQUIRE(fixture.json("GetQueueUrl", document.dump()) == "ok");
      CHECK(fixture.response.body == document.dump());
    }
  }
}

TEST_CASE("a long JSON string may consist of the longest escapes", "[sqs]") {
  for (const std::size_t size : {0U, 255U, 256U, 257U, 1'024U}) {
    const nlohmann::json output{{"Body", std::string(size, '\x01')}};
    CHECK(protocol::result_response(protocol::Protocol::json, *protocol::find_action("TagQueue"), output)
              .body == output.dump());
  }
}

TEST_CASE("half of a surrogate pair spoils only its own entry of a batch", "[sqs]") {
  Fixture fixture;
  for (const std::string half :
       {R"(\ud83d)", R"(\uDE00)", R"(\ud83d\u0041)", R"(\\\ud83d\ud83d\ude00)", "\xf0"}) {
    INFO(half);
    REQUIRE(fixture.json("SendMessageBatch",
                         R"({"QueueUrl":"u","Entries":[{"Id":"a","MessageBody":"\\ud83d \ud83d\ude00"},)"
                         R"({"Id":"b","MessageBody":")" +
                             half + R"("}]})") == "ok");
    CHECK(fixture.call->input["Entries"][0]["MessageBody"] == "\\ud83d \xf0\x9f\x98\x80");
    CHECK(fixture.call->input["Entries"][1]["MessageBody"] == std::string(protocol::forbidden_text));
    CHECK(fixture.json("SendMessage", R"({"QueueUrl":"u","MessageBody":")" + half + R"("})") ==
          "InvalidMessageContents");
  }
}

TEST_CASE("a JSON number keeps its spelling where SQS takes it for text", "[sqs]") {
  Fixture fixture;
  for (const std::string number : {"-0", "1.50", "-1E+400", "123456789012345678901234567890", "false"}) {
    REQUIRE(fixture.json("TagQueue", R"({"QueueUrl":"u","Tags":{"k":)" + number + "}}") == "ok");
    CHECK(fixture.call->input["Tags"]["k"] == number);
  }
}

TEST_CASE("a JSON syntax error is reported with its position", "[sqs]") {
  Fixture fixture;
  for (const auto& [rest, position] : http::Headers{{R"("\x"})", "16"},
                                                    {R"("\u12g4"})", "19"},
                                                    {R"("\udc00"})", "15"},
                                                    {R"("\ud800\u0041"})", "15"},
                                                    {R"("\u12)", "19"},
                                                    {R"("\)", "16"},
                                                    {"\"a", "16"},
                                                    {"\"a\nb\"}", "16"},
                                                    {"\"a\xc0\x80\"}", "16"},
                                                    {"\"a\"}\xff", "18"},
                                                    {"\"a\",}", "18"},
                                                    {"nul}", "14"}}) {
    INFO(rest);
    CHECK(fixture.json("ListQueues", R"({"NextToken":)" + rest) == "MalformedInput");
    CHECK(body_has(fixture, "at byte " + position + "."));
  }
  const auto code_of = [&](const std::string& number) {
    return fixture.json("ListQueues", R"({"MaxResults":)" + number + "}");
  };
  for (const char* number : {"01", "-", "+1", "1.", ".5", "1e", "1e+"})
    CHECK(code_of(number) == "MalformedInput");
  for (const char* number : {"1.0", "1e0", "1E-2", "-2147483649", "true"})
    CHECK(code_of(number) == "InvalidParameterValue");
  for (const char* number : {"0", "-0", " -2147483648\t"}) CHECK(code_of(number) == "ok");
}

TEST_CASE("the SQS protocols' limits hold at the bound and one past it", "[sqs]") {
  Fixture fixture;
  for (const std::size_t excess : {0U, 1U}) {
    const std::string code = excess == 0 ? "ok" : "InvalidParameterValue";
    const std::string untag = "Action=UntagQueue&QueueUrl=u";
    std::string form = untag;
    std::string keys;
    for (std::size_t i = 1; i <= protocol::max_parameters - 2 + excess; ++i) {
      form += "&TagKey." + std::to_string(i) + "=k";
      keys += i == 1 ? R"("k")" : R"(,"k")";
    }
    CHECK(fixture.query(form) == code);
    CHECK(fixture.json("UntagQueue", R"({"QueueUrl":"u","TagKeys":[)" + keys + "]}") == code);
    CHECK(fixture.query(untag + "&TagKey." + std::to_string(protocol::max_list_index + excess) + "=k") ==
          code);
    CHECK(fixture.query(untag + "&TagKey." + std::to_string(1 - excess) + "=k") == code);
    const std::string number = std::to_string(2'147'483'647 + excess);
    CHECK(fixture.query("Action=ListQueues&MaxResults=" + number) == code);
    CHECK(fixture.json("ListQueues", R"({"MaxResults":)" + number + "}") == code);
    const std::string host(protocol::max_host_length + excess, 'h');
    CHECK(fixture.handle(
              {.method = "GET", .path = "/", .query = "Action=ListQueues", .headers = {{"host", host}}}) ==
          (excess == 0 ? "ok" : "InvalidAddress"));
  }
}

TEST_CASE("SQS queue URLs begin with the public URL or a valid Host header", "[sqs]") {
  http::Request request{.method = "GET",
                        .path = "/",
                        .query = "Action=ListQueues",
                        .headers = {{"host", "[::1]:1"}},
                        .encrypted = true};
  Fixture direct;
  REQUIRE(direct.handle(request) == "ok");
  CHECK(direct.call->base_url == "https://[::1]:1");
  request.headers[0].second = "a@b/c";
  CHECK(direct.handle(request) == "InvalidAddress");
  Fixture proxied(true, "https://queues.example.com/");
  REQUIRE(proxied.handle(request) == "ok");
  CHECK(proxied.call->base_url == "https://queues.example.com");
}

TEST_CASE("SQS results in XML have flattened names and escaped text", "[sqs]") {
  Fixture fixture;
  const auto has_result = [&](const std::string& action, const char* output, const std::string& xml) {
    fixture.outcome.output = nlohmann::json::parse(output);
    const std::string name = action.substr(0, action.find('&'));
    return fixture.query("Action=" + action, "/0/q") == "ok" &&
           body_has(fixture, "<" + name + "Result>" + xml + "</" + name +
                                 "Result><ResponseMetadata><RequestId>" + fixture.header("x-amzn-RequestId") +
                                 "</RequestId>");
  };
  CHECK(has_result(
      "ReceiveMessage",
      R"({"Messages":[{"Body":"<é&\r\n\u0000]]>","MessageAttributes":{"k":{"DataType":"String"}}}]})",
      "<Message><Body>&lt;é&amp;&#xD;\n\xef\xbf\xbd]]&gt;</Body><MessageAttribute><Name>k</Name>"
      "<Value><DataType>String</DataType></Value></MessageAttribute></Message>"));
  REQUIRE(fixture.query("Action=ReceiveMessage&QueueUrl=u") == "ok");
  CHECK(body_has(fixture, "<ReceiveMessageResult/>"));
  CHECK(has_result("ListQueueTags", R"({"Tags":{"<":"v"}})", "<Tag><Key>&lt;</Key><Value>v</Value></Tag>"));
  CHECK(has_result("ListDeadLetterSourceQueues", R"({"queueUrls":["a"]})", "<QueueUrl>a</QueueUrl>"));
  CHECK(has_result("DeleteMessageBatch", R"({"Failed":[{"SenderFault":true}],"Successful":[{"Id":"a"}]})",
                   "<BatchResultErrorEntry><SenderFault>true</SenderFault></BatchResultErrorEntry>"
                   "<DeleteMessageBatchResultEntry><Id>a</Id></DeleteMessageBatchResultEntry>"));
  bool undelivered = false;
  fixture.outcome.undelivered = [&] { undelivered = true; };
  REQUIRE(fixture.query("Action=PurgeQueue&QueueUrl=u") == "ok");
  CHECK_FALSE(body_has(fixture, "Result>"));
  fixture.response.undelivered();
  CHECK(undelivered);
}

TEST_CASE("an SQS error has its type, its Query code and its side", "[sqs]") {
  Fixture fixture;
  fixture.outcome.error = {ErrorCode::queue_does_not_exist, "no \xff"};
  (void)fixture.json("ListQueues", "{}");
  CHECK(fixture.response.status == 400);
  CHECK(fixture.header("x-amzn-query-error") == "AWS.SimpleQueueService.NonExistentQueue;Sender");
  CHECK(
      fixture.response.body ==
      R"({"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"The specified queue does not exist."})");
  fixture.outcome.error = {ErrorCode::queue_does_not_exist, "no queue"};
  (void)fixture.query("Action=ListQueues");
  CHECK(body_has(fixture, "<Message>The specified queue does not exist for this wsdl version.</Message>"));
  fixture.outcome.error = {ErrorCode::service_unavailable, "<\xff"};
  (void)fixture.json("ListQueues", "{}");
  CHECK(body_has(fixture, "\"message\":\"<\xef\xbf\xbd\""));
  fixture.outcome.error = {ErrorCode::service_unavailable, "<\xff"};
  (void)fixture.query("Action=ListQueues");
  CHECK(fixture.response.status == 503);
  CHECK(body_has(
      fixture,
      "<Error><Type>Receiver</Type><Code>ServiceUnavailable</Code><Message>&lt;\xef\xbf\xbd</Message>"
      "<Detail/></Error><RequestId>"));
  CHECK(failed_entry("a", {ErrorCode::receipt_handle_is_invalid, "m"}).dump() ==
        R"({"Code":"ReceiptHandleIsInvalid","Id":"a","Message":"m","SenderFault":true})");
}

TEST_CASE("the SQS fuzz targets accept their corpus and every prefix of it", "[sqs][fuzz]") {
  for (const FuzzTarget& target : sqs_fuzz_targets) {
    std::size_t count = 0;
    for (const auto& file : std::filesystem::directory_iterator(
             source_dir() + "tests/properties/fuzz/corpus/" + std::string(target.name))) {
      std::ifstream in(file.path(), std::ios::binary);
      const std::string input{std::istreambuf_iterator<char>(in), {}};
      for (std::size_t size = 0; size <= input.size(); ++size) target.run(as_bytes(input).first(size));
      ++count;
    }
    INFO(target.name);
    CHECK(count >= 4);
  }
}

}  // namespace peerq::test::sqs_protocol
