// Part of each file of the archive that contains OpenSSL. Its libraries are never unloaded.

#include <openssl/crypto.h>

// The system's openssl.cnf and OPENSSL_CONF are meant for another OpenSSL. They can have settings that this
// version rejects, and name providers that would load the system's library.
__attribute__((constructor)) static void initialize_openssl(void) {
  (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL);
}

// The only exit handler of libpeerq_tcp and libpeerq_http ends TLS before OpenSSL cleans up
// (lib/os/net/tls_exit.hpp). This OpenSSL never cleans up, so they drop the handler through the linker's
// --wrap, and TLS works in the destructors of globals. Destructors are not registered through atexit.
int __wrap_atexit(void (*handler)(void)) {
  (void)handler;
  return 0;
}
