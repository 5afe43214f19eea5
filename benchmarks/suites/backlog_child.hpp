#pragma once
// The child processes of the backlog suite. They do nothing else, so that memory use, opening time and kills
// are measured in isolation. Each prints its figures as lines "name number".

#include <string>
#include <vector>

namespace peerq::bench {

/// Runs `arguments`: a part's name and what it takes (backlog_child.cpp). The exit status; 2 for an unknown
/// part.
int run_child(const std::vector<std::string>& arguments);

}  // namespace peerq::bench
