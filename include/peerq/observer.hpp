#pragma once
// `Observer`, the interface for receiving log lines, events and counters; see port/observer.hpp.

#include "peerq/port/observer.hpp"
