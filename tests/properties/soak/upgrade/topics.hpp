#pragma once
// Topics, deduplication modes and `cancel_running` during and after an upgrade. All functions throw on a
// violation.

#include <string>

#include "peerq/client.hpp"
#include "stage.hpp"

namespace peerq::upgrade {

/// Waits until a topic can be declared, and publishes to a plain subscriber and to one with `keep_last`.
void fill_topic(Client client);
/// The release's tool must not take the topic for a queue, and must receive from the plain subscriber.
void check_topic_with_release(const Stage& stage, const Version& released, const std::string& address);
/// The holder from `fill_topic` must be replaced, and its successor must be cancelled while it is leased.
void check_topic(Client client);

}  // namespace peerq::upgrade
