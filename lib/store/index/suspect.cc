#include "lib/store/index/suspect.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <cstdint>
#include <cstring>
#include <filesystem>

#include "lib/common/base/integer.h"

namespace cantle::store {
namespace {

char g_suspect_path[4096], g_data_path[4096];
struct sigaction g_previous_actions[NSIG];

std::string suspect_path(const std::string& dir) { return dir + "/suspect"; }

// Async-signal-safe. The first reason is kept; on a full disk the file stays empty.
void write_suspect(const char* path, std::string_view why) {
  const int fd = ::open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0640);
  if (fd < 0) return;
  [[maybe_unused]] const auto written = ::write(fd, why.data(), why.size());
  ::fsync(fd);
  ::close(fd);
}

// `line` is from /proc/self/maps: "7f00-7f80 r--s 00000000 fe:01 77   /path".
bool maps_index_at(std::string_view line, uintptr_t address) {
  const auto begin = base::take_integer<uintptr_t>(line, 16).value_or(0);
  if (!line.empty()) line.remove_prefix(1);
  const auto end = base::take_integer<uintptr_t>(line, 16).value_or(0);
  return begin <= address && address < end && line.ends_with(g_data_path);
}

// Async-signal-safe. LMDB does not tell where its map is.
bool is_in_index(const void* address) {
  const int fd = ::open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
  if (fd < 0) return false;
  char line[sizeof g_data_path + 256];
  bool found = false;
  for (size_t size = 0; !found && ::read(fd, &line[size], 1) == 1;) {
    const bool complete = line[size] == '\n' || size + 1 == sizeof line;
    found = complete && maps_index_at({line, size}, reinterpret_cast<uintptr_t>(address));
    size = complete ? 0 : size + 1;
  }
  ::close(fd);
  return found;
}

void on_crash(int signal, siginfo_t* info, void*) {
  // A watchdog's SIGABRT says nothing about the index.
  const bool own = info->si_code > 0 || info->si_pid == ::getpid();
  if (signal == SIGBUS && info->si_code > 0 && is_in_index(info->si_addr))
    write_suspect(g_suspect_path, "read error in the memory map");
  if (signal != SIGBUS && own && LmdbCall::active()) write_suspect(g_suspect_path, "LMDB crashed");
  // PID 1 survives raise(). A fault happens again when the handler returns, and ends even that process.
  if (::getpid() == 1 && info->si_code <= 0) ::_exit(128 + signal);
  ::sigaction(signal, &g_previous_actions[signal], nullptr);
  ::raise(signal);
}

}  // namespace

void mark_suspect(const std::string& dir, std::string_view why) { write_suspect(suspect_path(dir).c_str(), why); }

std::string suspect_reason(const std::string& dir) {
  const int fd = ::open(suspect_path(dir).c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return "";
  char why[512];
  const auto size = ::read(fd, why, sizeof why);
  ::close(fd);
  return "index " + dir + ": marked suspect" + (size > 0 ? ": " + std::string(why, static_cast<size_t>(size)) : "");
}

void mark_suspect_on_crash(const std::string& dir) {
  const auto path = suspect_path(dir);
  std::error_code error;
  const auto data =
      std::filesystem::weakly_canonical(std::filesystem::absolute(dir + "/data.mdb", error), error).string();
  // Such a directory cannot be opened either.
  if (error || path.size() >= sizeof g_suspect_path || data.size() >= sizeof g_data_path) return;
  const bool installed = g_suspect_path[0] != '\0';
  std::memcpy(g_suspect_path, path.c_str(), path.size() + 1);
  std::memcpy(g_data_path, data.c_str(), data.size() + 1);
  if (installed) return;
  struct sigaction action {};
  action.sa_sigaction = on_crash;
  action.sa_flags = SA_SIGINFO;
  for (const int signal : {SIGBUS, SIGSEGV, SIGABRT, SIGFPE}) ::sigaction(signal, &action, &g_previous_actions[signal]);
}

bool marks_suspect_on_crash(const std::string& dir) { return suspect_path(dir) == g_suspect_path; }

}  // namespace cantle::store
