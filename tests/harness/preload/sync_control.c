/* Lets a program count its calls of fdatasync and make them slow, hang or fail. Python uses it through
 * ctypes. For any other program, PEERQ_SYNC_DELAY_US sets the delay. */

#define _GNU_SOURCE
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PEERQ_EXPORT __attribute__((visibility("default")))

static atomic_int begun;
static atomic_int delay_us;
static atomic_int are_hanging;
static atomic_int are_failing;

__attribute__((constructor)) static void read_delay(void) {
  const char* const text = getenv("PEERQ_SYNC_DELAY_US");
  if (text != NULL) delay_us = (int)strtol(text, NULL, 10);
}

PEERQ_EXPORT int syncs_begun(void) { return begun; }

PEERQ_EXPORT void delay_syncs(int microseconds) { delay_us = microseconds; }

PEERQ_EXPORT void hang_syncs(int hang) { are_hanging = hang; }

PEERQ_EXPORT void fail_syncs(void) { are_failing = 1; }

PEERQ_EXPORT int fdatasync(int file) {
  ++begun;
  if (delay_us > 0) usleep((useconds_t)delay_us);
  while (are_hanging) usleep(1000);
  if (are_failing) {
    errno = EIO;
    return -1;
  }
  return (int)syscall(SYS_fdatasync, file);
}
