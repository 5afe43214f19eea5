// The system's OpenSSL configuration decides which algorithms exist.

#include <openssl/crypto.h>
#include <openssl/provider.h>

#include <catch2/catch_test_macros.hpp>
#include <future>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>

#include "http/encoding.hpp"

namespace peerq::test::sqs_protocol {
namespace {

/// Uses a new thread, because each thread keeps the algorithms that it has fetched.
std::string without_algorithms(std::string (*compute)()) {
  const std::unique_ptr<OSSL_LIB_CTX, void (*)(OSSL_LIB_CTX*)> library(OSSL_LIB_CTX_new(), OSSL_LIB_CTX_free);
  const std::unique_ptr<OSSL_PROVIDER, int (*)(OSSL_PROVIDER*)> provider(
      OSSL_PROVIDER_load(library.get(), "null"), OSSL_PROVIDER_unload);
  std::packaged_task<std::string()> task(compute);
  std::thread([&] {
    OSSL_LIB_CTX_set0_default(library.get());
    task();
  }).join();
  return task.get_future().get();
}

TEST_CASE("a digest that OpenSSL does not provide is an exception") {
  CHECK_THROWS_AS(without_algorithms([] { return http::md5_hex("body"); }), std::runtime_error);
  CHECK_THROWS_AS(without_algorithms([] { return http::hmac_sha256("key", "text"); }), std::runtime_error);
}

}  // namespace
}  // namespace peerq::test::sqs_protocol
