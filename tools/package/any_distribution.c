// Part of the self-contained tool only. Its C library and OpenSSL are Debian's, and it must run anywhere.

#define _POSIX_C_SOURCE 200809L

#include <nss.h>
#include <stdlib.h>
#include <unistd.h>

// /etc/nsswitch.conf may name plug-ins, which work only with the machine's own C library.
static void use_built_in_resolver(void) { (void)__nss_configure_lookup("hosts", "files dns"); }

// OpenSSL looks for the system's certificate authorities below /usr/lib/ssl, which only Debian has.
static void find_certificate_authorities(void) {
  static const char* const bundles[] = {"/etc/ssl/certs/ca-certificates.crt",
                                        "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
                                        "/etc/ssl/cert.pem"};
  for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; ++i) {
    if (access(bundles[i], R_OK) != 0) continue;
    (void)setenv("SSL_CERT_FILE", bundles[i], 0);  // keeps the user's own setting
    return;
  }
}

__attribute__((constructor)) static void adapt_to_distribution(void) {
  use_built_in_resolver();
  find_certificate_authorities();
}
