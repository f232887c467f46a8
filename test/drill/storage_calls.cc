#include "test/drill/storage_calls.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <string>

namespace {

using cantle::drill::CallHooks;

CallHooks* (*current_hooks)() = nullptr;
CallHooks* hooks() { return current_hooks != nullptr ? current_hooks() : nullptr; }

struct PreloadedHooks final : CallHooks {
  PreloadedHooks();
  ~PreloadedHooks() override { current_hooks = nullptr; }
  void die() override { std::raise(SIGKILL); }
} preloaded;

PreloadedHooks::PreloadedHooks() {
  const char* text = std::getenv("DRILL_FAULT");
  unsigned kills = 0;
  // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): the drill printed these numbers
  if (text == nullptr || std::sscanf(text, "%u %u", &fault.call, &kills) != 2) return;
  fault.kills = kills != 0;
  current_hooks = []() -> CallHooks* { return &preloaded; };
}

bool fails(const char* function, int fd, const char* name = "") {
  auto* command = hooks();
  if (command == nullptr || command->fault.call == 0) return false;
  std::error_code ignored;
  const auto path =
      (fd < 0 ? "" : std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), ignored)) / name;
  if (path.native().find("store/") == std::string::npos || --command->fault.call != 0) return false;
  std::fprintf(stderr, "%s%s %s\n", cantle::drill::kFaultNotice.data(), function, path.c_str());
  if (command->fault.kills) {
    command->die();
    command->fault.call = 1;
  }
  errno = EIO;
  return true;
}

template <class Function>
Function* next_definition(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

// Such descriptors get no faults. base::OwnershipScope opens one per recently changed file, so their number depends on
// the real time, and counting them would make a simulated seed unrepeatable.
bool path_only(int flags) { return (flags & O_PATH) != 0; }

int open_file(int directory, const char* path, int flags, va_list rest) {
  static auto* next = next_definition<int(int, const char*, int, ...)>("openat");
  const mode_t mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
  const int fd = !path_only(flags) && fails("open", directory, path) ? -1 : next(directory, path, flags, mode);
  if (auto* command = hooks(); command != nullptr && fd >= 0) command->opened(fd);
  return fd;
}

}  // namespace

void cantle::drill::set_call_hooks(CallHooks* (*current)()) { current_hooks = current; }

// The last arguments are those of fails().
#define FAULTY(Result, name, parameters, arguments, ...)           \
  Result name parameters {                                         \
    static auto* next = next_definition<Result parameters>(#name); \
    return fails(#name, __VA_ARGS__) ? -1 : next arguments;        \
  }

extern "C" {

FAULTY(ssize_t, read, (int fd, void* to, size_t size), (fd, to, size), fd)
FAULTY(ssize_t, pread, (int fd, void* to, size_t size, off_t at), (fd, to, size, at), fd)
FAULTY(ssize_t, pwrite, (int fd, const void* from, size_t size, off_t at), (fd, from, size, at), fd)
FAULTY(int, fsync, (int fd), (fd), fd)
FAULTY(int, stat, (const char* path, struct stat* to) noexcept, (path, to), -1, path)
FAULTY(int, access, (const char* path, int mode) noexcept, (path, mode), -1, path)
FAULTY(int, mkdir, (const char* path, mode_t mode) noexcept, (path, mode), -1, path)
FAULTY(int, unlink, (const char* path) noexcept, (path), -1, path)
FAULTY(int, remove, (const char* path) noexcept, (path), -1, path)
FAULTY(int, rename, (const char* from, const char* to) noexcept, (from, to), -1, to)
FAULTY(int, linkat, (int a, const char* from, int b, const char* to, int how) noexcept, (a, from, b, to, how), b, to)

int open(const char* path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  const int fd = open_file(AT_FDCWD, path, flags, rest);
  va_end(rest);
  return fd;
}

int openat(int directory, const char* path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  const int fd = open_file(directory, path, flags, rest);
  va_end(rest);
  return fd;
}

ssize_t write(int fd, const void* from, size_t size) {
  static auto* next = next_definition<ssize_t(int, const void*, size_t)>("write");
  if (auto* command = hooks(); command != nullptr && command->captures(fd, {static_cast<const char*>(from), size}))
    return static_cast<ssize_t>(size);
  return fails("write", fd) ? -1 : next(fd, from, size);
}

// As in Linux, a failed close releases the descriptor.
int close(int fd) {
  static auto* next = next_definition<int(int)>("close");
  const bool failed = !path_only(fcntl(fd, F_GETFL)) && fails("close", fd);
  if (auto* command = hooks()) command->closed(fd);
  return next(fd) != 0 || failed ? -1 : 0;
}
}
