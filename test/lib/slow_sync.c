// A library for LD_PRELOAD that simulates slow disks. While the file DIR.sync-ms contains a number, every fsync and
// fdatasync in or below the directory DIR takes that many milliseconds longer. A negative number delays only the syncs
// that start while the main thread waits on a futex.
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const char kSuffix[] = ".sync-ms";

static long delay_ms(int fd) {
  char link[32], path[PATH_MAX + sizeof kSuffix];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const ssize_t size = readlink(link, path, PATH_MAX);
  for (char* end = path + (size > 0 ? size : 0); end && end != path; end = memrchr(path, '/', end - path)) {
    strcpy(end, kSuffix);
    FILE* file = fopen(path, "re");
    if (!file) continue;
    long ms;
    if (fscanf(file, "%ld", &ms) != 1) ms = 0;
    fclose(file);
    return ms;
  }
  return 0;
}

static int main_thread_waits(void) {
  FILE* file = fopen("/proc/self/syscall", "re");
  if (!file) return 0;
  long call;
  const int waits = fscanf(file, "%ld", &call) == 1 && call == SYS_futex;
  fclose(file);
  return waits;
}

static int delayed(long call, int fd) {
  long ms = delay_ms(fd);
  if (ms < 0) ms = main_thread_waits() ? -ms : 0;
  struct timespec left = {ms / 1000, ms % 1000 * 1000000};
  while (ms > 0 && nanosleep(&left, &left) != 0 && errno == EINTR) continue;
  return (int)syscall(call, fd);
}

int fsync(int fd) { return delayed(SYS_fsync, fd); }
int fdatasync(int fd) { return delayed(SYS_fdatasync, fd); }
