// The client's validation of a listener's reply.

#include <sys/socket.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstring>
#include <vector>

#include "support/net/process_facts.hpp"
#include "transports/shm/channel.hpp"

namespace peerq::shm {

namespace {

std::pair<os::Descriptor, os::Descriptor> connected_sockets() {
  std::array<int, 2> ends{};
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) == 0);
  return {os::Descriptor(ends[0]), os::Descriptor(ends[1])};
}

/// Like `send_offer`, but with any answer and number of descriptors.
void send_welcome(const Offer& offer, Answer answer, std::size_t files_count) {
  const Channel& channel = offer.channel;
  std::vector<int> files{offer.memory_file.number(), channel.local_event.number(),
                         channel.remote_event.number()};
  files.resize(files_count, channel.local_event.number());
  const std::size_t files_size = files.size() * sizeof(int);
  Welcome welcome{.answer = answer, .ring_bytes = channel.incoming.size};
  std::vector<std::uint64_t> control(CMSG_SPACE(files_size) / sizeof(std::uint64_t));
  iovec part{&welcome, sizeof welcome};
  msghdr head{};
  head.msg_iov = &part;
  head.msg_iovlen = 1;
  head.msg_control = control.data();
  head.msg_controllen = control.size() * sizeof(std::uint64_t);
  cmsghdr* const rights = CMSG_FIRSTHDR(&head);
  rights->cmsg_level = SOL_SOCKET;
  rights->cmsg_type = SCM_RIGHTS;
  rights->cmsg_len = CMSG_LEN(files_size);
  std::memcpy(CMSG_DATA(rights), files.data(), files_size);
  REQUIRE(::sendmsg(channel.socket.number(), &head, 0) == sizeof welcome);
}

}  // namespace

TEST_CASE("a listener that sends more descriptors than asked for is refused, and none stays open",
          "[transports]") {
  const std::size_t more = GENERATE(1, 2, 250);
  const std::size_t before = test::open_descriptors();
  {
    auto [listening, dialling] = connected_sockets();
    const Offer offer = make_offer(std::move(listening), 4'096, true).value();
    send_welcome(offer, Answer::welcome, 3 + more);
    const auto channel = receive_welcome(std::move(dialling), true);
    CHECK((!channel && channel.error() == errc::shm_corrupt));
  }
  CHECK(test::open_descriptors() == before);
}

TEST_CASE("a listener that announces no eventfds but sends some is refused", "[transports]") {
  const std::size_t files_count = GENERATE(2, 3);
  auto [listening, dialling] = connected_sockets();
  const Offer offer = make_offer(std::move(listening), 4'096, true).value();
  send_welcome(offer, Answer::welcome_without_events, files_count);
  const auto channel = receive_welcome(std::move(dialling), false);
  CHECK((!channel && channel.error() == errc::shm_corrupt));
}

}  // namespace peerq::shm
