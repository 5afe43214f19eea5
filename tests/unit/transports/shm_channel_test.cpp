// What a dialler takes from a listener that may lie.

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

/// What `send_offer` says, with so many descriptors more.
void send_with_more(const Offer& offer, std::size_t more) {
  const Channel& channel = offer.channel;
  std::vector<int> files{offer.memory_file.number(), channel.local_event.number(),
                         channel.remote_event.number()};
  files.resize(files.size() + more, channel.local_event.number());
  const std::size_t files_size = files.size() * sizeof(int);
  Welcome welcome{.answer = Answer::welcome, .ring_bytes = channel.incoming.size};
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
    send_with_more(offer, more);
    const auto channel = receive_welcome(std::move(dialling), true);
    CHECK((!channel && channel.error() == errc::shm_corrupt));
  }
  CHECK(test::open_descriptors() == before);
}

}  // namespace peerq::shm
