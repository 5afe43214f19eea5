#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/catalog/catalog_engine.hpp"  // IWYU pragma: export
