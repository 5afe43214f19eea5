#include "adapters/calendar/zones.hpp"

#include <fmt/format.h>
#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <functional>
#include <map>
#include <mutex>
#include <stdexcept>
#include <system_error>

#include "os/descriptors.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::calendar {

namespace {

static_assert(USE_OS_TZDB, "peerq needs the date library in its form that reads the system's zone database");

const date::time_zone* find_in(const date::tzdb& database, std::string_view name) {
  const auto& zones = database.zones;
  const auto place = std::ranges::lower_bound(zones, name, {}, &date::time_zone::name);
  return place != zones.end() && place->name() == name ? &*place : nullptr;
}

/// The source of the system's database. Empty if it cannot be read.
std::string read_zone_source() {
  std::string text(std::size_t{1} << 20, '\0');  // nine times its size in 2025
  const int file = os::open_file("/usr/share/zoneinfo/tzdata.zi", O_RDONLY);
  if (file < 0 && (errno == EMFILE || errno == ENFILE))
    throw std::system_error(errno, std::generic_category());
  if (file < 0) return {};
  const ssize_t size = ::read(file, text.data(), text.size());
  ::close(file);
  text.resize(size < 0 ? 0 : static_cast<std::size_t>(size));
  return text;
}

using ZoneLinks = std::map<std::string, std::string, std::less<>>;

/// Maps older names such as US/Eastern to their zones. Some systems have no files for them, but the source
/// still has a line `L target name` for each. The caller holds `reading()`.
const ZoneLinks& zone_links() {
  static ZoneLinks links;
  if (!links.empty()) return links;
  ZoneLinks found;
  const std::string source = read_zone_source();
  for (auto at = source.find("\nL "); at != std::string::npos; at = source.find("\nL ", at + 1)) {
    const std::string_view line =
        std::string_view(source).substr(at + 3, source.find('\n', at + 3) - (at + 3));
    const std::size_t space = line.find(' ');
    if (space != std::string_view::npos) found.emplace(line.substr(space + 1), line.substr(0, space));
  }
  links.swap(found);
  return links;
}

/// A link may lead to another link.
const date::time_zone* find_through_links(const date::tzdb& database, std::string_view name) {
  constexpr int links_max = 8;
  for (int i = 0; i < links_max; ++i) {
    if (const date::time_zone* zone = find_in(database, name)) return zone;
    const ZoneLinks& links = zone_links();
    const auto link = links.find(name);
    if (link == links.end()) break;
    name = link->second;
  }
  return nullptr;
}

/// Files that lie beside the zones under names that no zone has: the machine's own zone, and tables, at which
/// the library would abort the process.
bool is_zone_name(std::string_view name) {
  return name != "localtime" && name.size() <= limits::zone_size_max && name.find('.') == name.npos;
}

/// The library takes changes of clocks only from their list, not from the rule behind it that databases of
/// the form "slim" have instead for our days (HowardHinnant/date#794): all zones would silently stand still.
bool lists_our_days(const date::tzdb& database) {
  using namespace date::literals;
  constexpr std::array known{"Europe/Berlin", "America/New_York", "Australia/Sydney", "America/Santiago"};
  bool looked = false;
  for (const std::string_view name : known) {
    const auto* zone = find_in(database, name);
    if (zone == nullptr) continue;
    if (zone->get_info(date::sys_days(2036_y / 1 / 1)).end < date::sys_days(2037_y / 1 / 1)) return true;
    looked = true;
  }
  return !looked;
}

/// Guards the first reading of the database and of each zone, which are the process's. The library guards
/// them itself, by atomics that a thread sanitizer does not see in a library which it did not compile.
std::mutex& reading() {
  static std::mutex mutex;
  // A child may open a node of its own, so it must not inherit the mutex while another thread holds it.
  [[maybe_unused]] static const int registered =
      ::pthread_atfork([] { mutex.lock(); }, [] { mutex.unlock(); }, [] { mutex.unlock(); });
  return mutex;
}

Error unusable(std::string_view why) {
  return {errc::not_supported, fmt::format("the system's zone database {}; install the package tzdata", why)};
}

}  // namespace

SysTime first_instant(const date::time_zone& zone, LocalMinutes time) {
  const date::local_info info = zone.get_info(time);
  if (info.result == date::local_info::nonexistent) return info.first.end;
  return SysTime(time.time_since_epoch() - info.first.offset);
}

SysTime last_instant(const date::time_zone& zone, LocalMinutes time) {
  const date::local_info info = zone.get_info(time);
  if (info.result == date::local_info::ambiguous)
    return SysTime(time.time_since_epoch() - info.second.offset);
  return first_instant(zone, time);
}

void Zones::preload() const {
  const std::lock_guard lock(reading());
  os::reserve_standard_descriptors();
  try {
    database_();
  } catch (const std::runtime_error&) {
    // A node needs no zones until a schedule or a window does; `find` reports the error then.
  }
}

std::string Zones::standard_name(std::string_view name) const {
  std::string wanted = detail::input::folded(name);
  std::replace(wanted.begin(), wanted.end(), ' ', '_');
  if (wanted == "z") wanted = "utc";
  const std::lock_guard lock(reading());
  os::reserve_standard_descriptors();
  try {
    const date::tzdb& database = database_();
    if (find_in(database, name) != nullptr) return std::string(name);
    for (const date::time_zone& zone : database.zones) {
      if (detail::input::folded(zone.name()) == wanted) return zone.name();
    }
    for (const auto& [link, target] : zone_links()) {
      if (detail::input::folded(link) == wanted) return link;
    }
  } catch (const std::runtime_error&) {
    // `find` reports that there is no database.
  }
  return std::string(name);
}

Result<const date::time_zone*> Zones::find(std::string_view field, std::string_view name) const {
  const std::lock_guard lock(reading());
  os::reserve_standard_descriptors();
  errno = 0;
  try {
    const date::tzdb& database = database_();
    if (database.zones.empty()) return unusable("is empty");
    if (!lists_our_days(database))
      return unusable("is in the unsupported 'slim' format ('zic -b fat' builds the supported one)");
    const date::time_zone* zone = is_zone_name(name) ? find_through_links(database, name) : nullptr;
    if (zone == nullptr) {
      return Error(
          errc::invalid_argument,
          fmt::format(
              "{}: zone '{}' is not in the zone database; use a name of the IANA database, such "
              "as 'Europe/Berlin' or 'UTC'. If it is one, update the package tzdata or install tzdata-legacy",
              field, name.substr(0, limits::zone_size_max)));
    }
    (void)zone->get_info(date::sys_seconds());  // reads its file
    return zone;
  } catch (const std::runtime_error& error) {
    if (const int code = errno; code == EMFILE || code == ENFILE)
      return Error(errc::limit_exceeded,
                   "cannot read the zone database: " + std::generic_category().message(code));
    std::string_view why = error.what();
    return unusable(fmt::format("cannot be read ({})", why.substr(0, why.find('\n'))));
  }
}

}  // namespace peerq::calendar
