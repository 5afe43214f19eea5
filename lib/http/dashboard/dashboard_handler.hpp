#pragma once
// The dashboard: its files under /ui/, and its JSON API under /ui/api/. The files are compiled into the
// library, and `/` in a browser redirects to /ui/.
//
// With `insecure` there is no login, but requests from pages of other sites are refused even then. A session
// ends at logout, when the user's password changes, and when the user is removed. Every change is in the
// audit log, and failed logins are logged too.
//
// Any login sees the banner, and any right on a queue or topic shows its name and settings. Its figures and
// bridges need `monitor` or `look`. Its messages, groups and schedules, and a search, need `look`. Retrying
// or deleting many dead letters needs `look` and `manage`, and `send` on a destination that the user names.
// Up to 1,000 of them can be selected by hand, on one page or several.
//
// Consumers do not register, so a queue's page shows what they do: messages in flight, the last delivery and
// waiting receives. Only the peer that serves a queue counts those, and not for a spread queue. The topics of
// a queue are looked up once a minute, among the first 5,000 topics. A body that is not UTF-8 is shown as
// hex, up to 4 KiB. Control and bidirectional characters appear as escapes, such as `U+202E`,
// except those that join emoji or shape a script.

#include <memory>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

std::unique_ptr<Handler> make_dashboard_handler(const Context& context);

}  // namespace peerq::http
