// A library for LD_PRELOAD that fails one file system call with EIO.
//
//   STORAGE_FAULT_DIR    only calls on this absolute path or below it count
//   STORAGE_FAULT_CALLS  any of pread,pwrite,fsync,close,readdir,unlink; close counts only for write-only files
//   STORAGE_FAULT_AT     which of those calls fails, from 1
//   STORAGE_FAULT_LOG    optional: a file that gets the call and its path
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int path_fails(const char* call, const char* path) {
  static _Atomic long count;
  const char *dir = getenv("STORAGE_FAULT_DIR"), *calls = getenv("STORAGE_FAULT_CALLS");
  const char *at = getenv("STORAGE_FAULT_AT"), *log = getenv("STORAGE_FAULT_LOG");
  if (!dir || !calls || !at || !strstr(calls, call) || strncmp(path, dir, strlen(dir)) != 0) return 0;
  if (++count != atol(at)) return 0;
  FILE* file = log ? fopen(log, "a") : NULL;
  if (file) {
    fprintf(file, "%s %s\n", call, path);
    fclose(file);
  }
  errno = EIO;
  return 1;
}

static int fails(const char* call, int fd) {
  char link[32], path[PATH_MAX] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && path_fails(call, path);
}

ssize_t pread(int fd, void* to, size_t size, off_t at) {
  return fails("pread", fd) ? -1 : REAL(pread)(fd, to, size, at);
}

ssize_t pwrite(int fd, const void* from, size_t size, off_t at) {
  return fails("pwrite", fd) ? -1 : REAL(pwrite)(fd, from, size, at);
}

int fsync(int fd) { return fails("fsync", fd) ? -1 : REAL(fsync)(fd); }

int close(int fd) {
  const int failed = (fcntl(fd, F_GETFL) & O_ACCMODE) == O_WRONLY && fails("close", fd);
  const int status = REAL(close)(fd);
  return failed ? -1 : status;
}

struct dirent* readdir(DIR* dir) {
  return fails("readdir", dirfd(dir)) ? NULL : REAL(readdir)(dir);
}

int unlink(const char* name) {
  char path[PATH_MAX];
  return realpath(name, path) && path_fails("unlink", path) ? -1 : REAL(unlink)(name);
}
