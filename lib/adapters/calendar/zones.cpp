#include "adapters/calendar/zones.hpp"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ios>
#include <locale>
#include <mutex>
#include <stdexcept>
#include <system_error>

#include "os/descriptors.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/limits.hpp"

namespace __gnu_cxx {  // NOLINT(bugprone-reserved-identifier, readability-identifier-naming): libstdc++'s

/// The folder of tzdata.zi. conda-forge's libstdc++ would look beside itself.
const char* zoneinfo_dir_override() { return "/usr/share/zoneinfo"; }

}  // namespace __gnu_cxx

/// The private copy calls this in place of `std::ios::init`. With the program's locale, which may have a
/// space between thousands, it could not read the numbers of tzdata.zi.
extern "C" void peerq_init_zone_stream(std::ios& stream, std::streambuf* buffer) {
  struct Stream : std::ios {
    using std::ios::init;
  };
  (stream.*&Stream::init)(buffer);
  stream.imbue(std::locale::classic());
}

namespace peerq::calendar {

namespace {

using std::chrono::local_info;
using std::chrono::tzdb;

/// Guards every use of the database. libstdc++ locks a zone during a look-up, and a child process may open a
/// node of its own, so no look-up may be in progress at a fork.
std::mutex& database_mutex() {
  static std::mutex mutex;
  [[maybe_unused]] static const int registered =
      ::pthread_atfork([] { mutex.lock(); }, [] { mutex.unlock(); }, [] { mutex.unlock(); });
  return mutex;
}

/// Throws `std::runtime_error`.
const tzdb& read_database() {
  const std::string path = std::string(__gnu_cxx::zoneinfo_dir_override()) + "/tzdata.zi";
  const int file = os::open_file(path, O_RDONLY);
  if (file < 0) throw std::system_error(errno, std::generic_category(), path);
  std::array<char, 128> start{};
  [[maybe_unused]] const ssize_t size = ::read(file, start.data(), start.size() - 1);
  ::close(file);
  // Unlike `get_tzdb`, this reports a damaged file. But if it cannot open the file, it silently takes a copy
  // that is built into libstdc++.
  const tzdb& database = std::chrono::reload_tzdb();
  if (!std::string_view(start.data()).starts_with("# version " + database.version + "\n"))
    throw std::runtime_error(path + " does not have the version " + database.version);
  if (database.zones.empty()) throw std::runtime_error(path + " has no zones");
  return database;
}

/// After a failure, the next call reads the file again. The caller holds `database_mutex`.
Result<const tzdb*> system_database() {
  static const tzdb* database = nullptr;
  errno = 0;
  try {
    if (database == nullptr) database = &read_database();
    return database;
  } catch (const std::runtime_error& error) {
    if (const int code = errno; code == EMFILE || code == ENFILE)
      return Error(errc::limit_exceeded,
                   "cannot read the zone database: " + std::generic_category().message(code));
    return Error(errc::not_supported, std::string("the system's zone database cannot be read (") +
                                          error.what() + "); install the package tzdata");
  }
}

/// Returns null for an unknown name or an incomplete zone.
const Zone* zone_named(const tzdb& database, std::string_view name) {
  if (name == "Factory") return nullptr;  // the database's placeholder for a zone that was never set
  try {
    const Zone* const zone = database.locate_zone(name);
    zone->get_info(
        std::chrono::sys_days(std::chrono::year(2100) / 1 / 1));  // throws if its rules are missing
    return zone;
  } catch (const std::runtime_error&) {
    return nullptr;
  }
}

local_info local_info_at(const Zone& zone, LocalMinutes time) {
  const std::lock_guard lock(database_mutex());
  return zone.get_info(time);
}

}  // namespace

Result<const Zone*> find_zone(std::string_view field, std::string_view name) {
  const std::lock_guard lock(database_mutex());
  const auto database = system_database();
  if (!database) return database.error();
  if (const Zone* zone = zone_named(**database, name)) return zone;
  return Error(errc::invalid_argument,
               std::string(field) + ": zone '" + std::string(name.substr(0, limits::zone_size_max)) +
                   "' is not in the zone database; use a name of the IANA database, such as "
                   "'Europe/Berlin' or 'UTC'. If it is one, update the package tzdata");
}

std::string standard_zone(std::string_view name) {
  std::string wanted = detail::input::folded(name);
  std::ranges::replace(wanted, ' ', '_');
  if (wanted == "z") wanted = "utc";
  const std::lock_guard lock(database_mutex());
  const auto database = system_database();
  if (!database || zone_named(**database, name) != nullptr) return std::string(name);
  for (const Zone& zone : (*database)->zones) {
    if (detail::input::folded(zone.name()) == wanted) return std::string(zone.name());
  }
  for (const std::chrono::time_zone_link& link : (*database)->links) {
    if (detail::input::folded(link.name()) == wanted) return std::string(link.name());
  }
  return std::string(name);
}

std::chrono::sys_info info_at(const Zone& zone, SysTime time) {
  const std::lock_guard lock(database_mutex());
  return zone.get_info(std::chrono::floor<std::chrono::seconds>(time));
}

SysTime first_instant(const Zone& zone, LocalMinutes time) {
  const local_info info = local_info_at(zone, time);
  if (info.result == local_info::nonexistent) return info.first.end;
  return SysTime(time.time_since_epoch() - info.first.offset);
}

SysTime last_instant(const Zone& zone, LocalMinutes time) {
  const local_info info = local_info_at(zone, time);
  if (info.result == local_info::ambiguous) return SysTime(time.time_since_epoch() - info.second.offset);
  return first_instant(zone, time);
}

}  // namespace peerq::calendar
