// An application that uses Asio, Beast, nlohmann/json and LMDB itself. It runs a node on its own Asio, sends
// a message over tcp with peerq/asio.hpp, receives it over HTTP, and stores it in its own LMDB. Usage: host
// DIRECTORY

#include <lmdb.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <boost/version.hpp>
#include <iostream>
#include <nlohmann/json.hpp>
#include <peerq/asio.hpp>
#include <peerq/client.hpp>
#include <peerq/http.hpp>
#include <peerq/server.hpp>
#include <stdexcept>
#include <string>

namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;

asio::awaitable<void> send_greeting(peerq::Queue queue) {
  const auto sent = co_await peerq::async_send(queue, "hello", asio::use_awaitable);
  sent.value();
}

asio::awaitable<std::string> receive_with_sqs(std::string url) {
  const auto port = static_cast<std::uint16_t>(std::stoi(url.substr(url.rfind(':') + 1)));
  const asio::ip::tcp::endpoint server(asio::ip::address_v4::loopback(), port);
  asio::ip::tcp::socket socket(co_await asio::this_coro::executor);
  co_await socket.async_connect(server, asio::use_awaitable);

  http::request<http::string_body> request(http::verb::post, "/", 11);
  request.set(http::field::host, "localhost");
  request.set("X-Amz-Target", "AmazonSQS.ReceiveMessage");
  request.body() = R"({"WaitTimeSeconds":20,"QueueUrl":")" + url + R"(/000000000000/jobs"})";
  request.prepare_payload();
  http::write(socket, request);

  boost::beast::flat_buffer buffer;
  http::response<http::string_body> response;
  co_await http::async_read(socket, buffer, response, asio::use_awaitable);
  co_return nlohmann::json::parse(response.body()).at("Messages").at(0).at("Body").get<std::string>();
}

void check(int code) {
  if (code != MDB_SUCCESS) throw std::runtime_error(mdb_strerror(code));
}

/// Writes the text to a new database, and returns what a second transaction reads.
std::string store_and_load(const std::string& path, std::string text) {
  MDB_env* environment = nullptr;
  check(mdb_env_create(&environment));
  check(mdb_env_open(environment, path.c_str(), MDB_NOSUBDIR, 0600));
  MDB_txn* transaction = nullptr;
  MDB_dbi table = 0;
  MDB_val key{text.size(), text.data()};
  MDB_val value = key;
  check(mdb_txn_begin(environment, nullptr, 0, &transaction));
  check(mdb_dbi_open(transaction, nullptr, 0, &table));
  check(mdb_put(transaction, table, &key, &value, 0));
  check(mdb_txn_commit(transaction));
  check(mdb_txn_begin(environment, nullptr, MDB_RDONLY, &transaction));
  check(mdb_get(transaction, table, &key, &value));
  std::string loaded(static_cast<const char*>(value.mv_data), value.mv_size);
  mdb_txn_abort(transaction);
  mdb_env_close(environment);
  return loaded;
}

}  // namespace

int main(int, char** arguments) {
  const std::string directory = arguments[1];
  asio::thread_pool quick(2);
  asio::thread_pool blocking(2);
  const auto executor = peerq::make_asio_executor(quick.get_executor(), blocking.get_executor());
  auto node = peerq::Node::open({.data_dir = directory + "/data", .executor = executor}).value();
  auto server = peerq::Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto web = peerq::HttpServer::start(node, {"http://127.0.0.1:0"}, {.insecure = true}).value();
  auto client = peerq::Client::connect(server.addresses()).value();
  const auto queue = client.create_queue("jobs").value();

  asio::io_context io;
  auto received = asio::co_spawn(io, receive_with_sqs(web.addresses().front()), asio::use_future);
  auto sent = asio::co_spawn(io, send_greeting(queue), asio::use_future);
  io.run();
  sent.get();
  std::cout << "Boost " << BOOST_LIB_VERSION << ", " << mdb_version(nullptr, nullptr, nullptr) << '\n'
            << "received: " << store_and_load(directory + "/host.mdb", received.get()) << '\n';
}
