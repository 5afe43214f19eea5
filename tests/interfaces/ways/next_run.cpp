// Prints the next run of a schedule for 09:00 in Tokyo, as a program or as a plugin (see time_zones.sh).

#include <chrono>
#include <cstdio>
#include <format>
#include <locale>
#include <string>

#include "peerq/node.hpp"

namespace {

/// As in French.
struct SpaceBetweenThousands final : std::numpunct<char> {
  char do_thousands_sep() const override { return ' '; }
  std::string do_grouping() const override { return "\3"; }
};

}  // namespace

extern "C" [[gnu::visibility("default")]] void print_next_run(const char* directory) {
  // Neither the host's own use of time zones nor its locale may matter.
  std::chrono::locate_zone("Asia/Tokyo")->get_info(std::chrono::system_clock::now());
  std::locale::global(std::locale(std::locale::classic(), new SpaceBetweenThousands));

  peerq::Node node = peerq::Node::open({.data_dir = directory}).value();
  const peerq::Queue queue = node.create_queue("q").value();
  queue.put_schedule("daily", {.specification = "0 9 * * *", .zone = "Asia/Tokyo"}).value();
  std::puts(std::format("{:%T}", queue.schedules().value().at(0).next.value()).c_str());
  node.close().value();
}

int main(int count, char** arguments) {
  if (count != 2) return 2;
  print_next_run(arguments[1]);
}
