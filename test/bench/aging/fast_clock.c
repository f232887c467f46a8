// A library for LD_PRELOAD that advances CLOCK_BOOTTIME by ten minutes every ten seconds.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec* now) {
  const int status = (int)syscall(SYS_clock_gettime, clock, now);
  if (status == 0 && clock == CLOCK_BOOTTIME) now->tv_sec += now->tv_sec / 10 * 600;
  return status;
}
