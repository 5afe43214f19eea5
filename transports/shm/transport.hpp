#pragma once
// Lets tests create a transport that acts as another system user.

#include <memory>

#include "peerq/transports/shm.hpp"
#include "users.hpp"

namespace peerq::shm {

std::shared_ptr<port::Transport> make_transport(const ShmOptions& options, Users users);

}  // namespace peerq::shm
