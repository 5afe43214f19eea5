#pragma once
// The golden files of the sixth release, which add golden/sixth/content.inc. Earlier releases lack the API
// for them, so build_release.sh leaves these files out there.

#include <functional>
#include <peerq/client.hpp>
#include <string>

#include "second_release.hpp"

namespace compatibility {

/// Calls `act` with a client of this user, whose password is its name.
void as_user(peerq::Node& node, const std::string& user, const std::function<void(peerq::Client&)>& act);

/// With `raises_format`, the files are those of "sixth_format_6", where `retry_now` has raised the format.
Release sixth_release(bool raises_format);

}  // namespace compatibility
