// Part of the statically linked tool only. Its C library is Debian's, and it must run anywhere.

#include <nss.h>

// /etc/nsswitch.conf may name plug-ins, which work only with the machine's own C library.
__attribute__((constructor)) static void use_built_in_resolver(void) {
  (void)__nss_configure_lookup("hosts", "files dns");
}
