// The transports' conformance suite between two transport objects that share memory.
#include <unistd.h>

#include "harness/shm/raw_side.hpp"
#include "properties/conformance/transport_tests.hpp"
#include "support/temporary_directory.hpp"
#include "transports/shm/transport.hpp"

namespace peerq::conformance {
namespace {

class ShmStream final : public testkit::RawStream {
 public:
  explicit ShmStream(const std::string& address) : side_(address) {}
  bool write(Bytes bytes) override { return side_.write(bytes); }
  std::size_t read(std::span<std::byte> room) override { return side_.read(room); }

 private:
  test::RawSide side_;
};

/// `is_one_user` off: as between two users with limited mutual trust.
template <bool is_one_user>
class ShmSubject final : public testkit::TransportSubject {
 public:
  port::Transport& listening() override { return *listening_; }
  port::Transport& dialling() override { return *dialling_; }
  std::string address() override {
    return "shm://" + directory_.path() + "/" + std::to_string(++addresses_count_);
  }
  std::unique_ptr<testkit::RawStream> connect_raw(const std::string& address) override {
    return std::make_unique<ShmStream>(address);
  }

 private:
  static std::shared_ptr<port::Transport> make() {
    const std::uint32_t user = ::geteuid();
    return shm::make_transport({}, is_one_user ? shm::Users{user, {}} : shm::Users{user + 1, {user}});
  }

  test::TemporaryDirectory directory_{"shm"};
  std::shared_ptr<port::Transport> listening_ = make();
  std::shared_ptr<port::Transport> dialling_ = make();
  int addresses_count_ = 0;
};

const TransportTests shm_tests("shm", testkit::TransportNeeds::stream,
                               [] { return std::make_unique<ShmSubject<true>>(); });
const TransportTests shm_users_tests("shm between users", testkit::TransportNeeds::stream,
                                     [] { return std::make_unique<ShmSubject<false>>(); });

}  // namespace
}  // namespace peerq::conformance
