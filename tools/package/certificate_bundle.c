// Debian's OpenSSL looks for the system's certificate authorities below /usr/lib/ssl, which other
// distributions lack. Where it is linked in, the linker's --wrap puts this in place of its default.
// SSL_CERT_FILE still takes precedence.

#include <stddef.h>
#include <unistd.h>

const char* __wrap_X509_get_default_cert_file(void) {
  static const char* const bundles[] = {"/etc/ssl/certs/ca-certificates.crt",
                                        "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
                                        "/etc/ssl/cert.pem"};
  for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; ++i) {
    if (access(bundles[i], R_OK) == 0) return bundles[i];
  }
  return bundles[0];
}
