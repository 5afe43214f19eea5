#pragma once
// The whole embedded API. Separate headers add Asio completion tokens (peerq/asio.hpp) and formatters for
// fmt (peerq/fmt.hpp).

#include "peerq/backup.hpp"
#include "peerq/bridge.hpp"
#include "peerq/client.hpp"
#include "peerq/cluster_credentials.hpp"
#include "peerq/consumer.hpp"
#include "peerq/dead_letter_search.hpp"
#include "peerq/import.hpp"
#include "peerq/node.hpp"
#include "peerq/queue.hpp"
#include "peerq/salvage.hpp"
#include "peerq/session.hpp"
#include "peerq/topic.hpp"
#include "peerq/transaction.hpp"
#include "peerq/typed.hpp"
#include "peerq/validate.hpp"
#include "peerq/version.hpp"
