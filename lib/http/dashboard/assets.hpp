#pragma once
// The files of the assets folder. assets.cmake generates the definition.

#include <span>
#include <string_view>

namespace peerq::http::dashboard {

struct Asset {
  std::string_view name;
  std::string_view content;
};

std::span<const Asset> assets() noexcept;

}  // namespace peerq::http::dashboard
