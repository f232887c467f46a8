// Preloaded by benchmarks: counts the calls of operator new in the file $ALLOCATION_COUNTS/PID. Each thread has its own
// 64-bit counter in a cache line of its own, so counting needs no atomic instruction.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { kThreads = 256, kLineBytes = 64 };
static void* (*real_new)(size_t);
static char* lines;
static unsigned threads;
static __thread uint64_t* counter __attribute__((tls_model("initial-exec")));

// The first allocation precedes the second thread.
static void open_counts(void) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%d", getenv("ALLOCATION_COUNTS"), getpid());
  const int fd = open(path, O_RDWR | O_CREAT | O_TRUNC, 0600);
  if (fd < 0 || ftruncate(fd, kThreads * kLineBytes) != 0 ||
      (lines = mmap(NULL, kThreads * kLineBytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)) == MAP_FAILED) {
    perror(path);
    _exit(1);
  }
  close(fd);
  real_new = dlsym(RTLD_NEXT, "_Znwm");
}

void* _Znwm(size_t bytes) {
  if (counter == NULL) {
    if (lines == NULL) open_counts();
    counter = (uint64_t*)(lines + __atomic_fetch_add(&threads, 1, __ATOMIC_RELAXED) % kThreads * kLineBytes);
  }
  ++*counter;
  return real_new(bytes);
}
