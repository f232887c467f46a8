// Preload this to take away what partd needs to probe the page cache. NO_PROBES selects how:
//   mincore    mincore() fails, as under a system call filter
//   page-size  LMDB sees pages twice as large as the kernel's, as if another kernel had created the index
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

extern long __sysconf(int name);

static int selected(const char* mode) {
  const char* value = getenv("NO_PROBES");
  return value != NULL && strcmp(value, mode) == 0;
}

int mincore(void* address, size_t length, unsigned char* states) {
  if (!selected("mincore")) return (int)syscall(SYS_mincore, address, length, states);
  errno = EPERM;
  return -1;
}

long sysconf(int name) {
  Dl_info caller;
  const int doubled = name == _SC_PAGESIZE && selected("page-size") &&
                      dladdr(__builtin_return_address(0), &caller) != 0 && strstr(caller.dli_fname, "liblmdb") != NULL;
  return __sysconf(name) * (doubled ? 2 : 1);
}
