#include "cmd/partc-backup/storage/rclone_process.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <optional>

#include "cmd/partc-backup/storage/rclone_log.h"
#include "lib/common/io/loop.h"
#include "lib/control/task/child.h"

namespace cantle::storage {
namespace {

constexpr int kExitNoFolder = 3;
constexpr size_t kLogTailBytes = 65536;
constexpr uint64_t kProgressBytes = 8192;  // more than an idle process reads and writes
constexpr base::Duration kChildPoll = std::chrono::milliseconds(5);

// These would make rclone skip work and still succeed, change its output or log requests.
bool is_withheld(std::string_view variable) {
  constexpr std::string_view kPrefix = "RCLONE_";
  constexpr std::array kWithheld{
      "COMPARE_DEST", "COUNT=",    "CSV=",      "DIRS_ONLY", "DISCARD", "DRY_RUN", "DUMP",         "ERROR_ON",
      "EXCLUDE",      "FILES_",    "FILTER",    "FORMAT=",   "HEAD=",   "IGNORE_", "INCLUDE",      "INTERACTIVE",
      "LOG_",         "MAX_AGE",   "MAX_DEPTH", "MAX_SIZE",  "MIN_",    "OFFSET=", "PROGRESS",     "QUIET",
      "RC=",          "RECURSIVE", "STATS",     "SYSLOG",    "TAIL=",   "UPDATE",  "USE_JSON_LOG", "VERBOSE"};
  if (!variable.starts_with(kPrefix)) return variable.starts_with("JOURNAL_STREAM=");
  variable.remove_prefix(kPrefix.size());
  return std::ranges::any_of(kWithheld, [&](const char* name) { return variable.starts_with(name); });
}

// Unlike rclone's statistics, this also advances during listings and checksums. If the kernel does not provide it,
// only rclone's own timeouts apply.
std::optional<uint64_t> transferred_by(pid_t pid) {
  const auto text = file_object("/proc/" + std::to_string(pid) + "/io").and_then([](const Object& file) {
    return file.read(0, 256);
  });
  uint64_t sum = 0;
  for (const std::string_view field : {"rchar:", "wchar:"}) {
    const auto at = text ? text->find(field) : std::string::npos;
    if (at == std::string::npos) return std::nullopt;
    sum += std::strtoull(text->c_str() + at + field.size(), nullptr, 10);
  }
  return sum;
}

// Returns the exit status.
base::Result<int> await_rclone(daemon::Child& child, const RemoteOptions& options, const Tick& tick) {
  uint64_t seen = 0;
  for (auto deadline = options.loop.refresh_now() + options.timeout;;) {
    TRY_ASSIGN(const auto status, child.poll());
    if (status) return *status;
    const auto now = options.loop.refresh_now();
    if (const auto bytes = transferred_by(child.pid()); !bytes || *bytes >= seen + kProgressBytes) {
      seen = bytes.value_or(0);
      deadline = now + options.timeout;
    }
    if (now >= deadline)
      return base::fail(base::Code::unavailable, "rclone made no progress for " +
                                                     std::to_string(base::to_ms(options.timeout)) +
                                                     " ms; check the remote, or raise --timeout");
    options.loop.run_for(kChildPoll, [] { return false; });
    TRY(tick());
  }
}

base::Error rclone_error(int status, std::string_view log) {
  using base::Code;
  if (status == daemon::kExitNotExecuted) return {Code::usage, "cannot run rclone; install it with apt install rclone"};
  const auto message = rclone_message(log);
  const auto says = [&](const char* text) { return message.contains(text); };
  if (says("didn't find section in config"))
    return {Code::usage, "the remote is not in rclone's configuration; run rclone config, or set RCLONE_CONFIG"};
  const bool damaged = says("failed to authenticate decrypted block") || says("not an encrypted file") ||
                       says("too short to be encrypted") || says("corrupted on transfer");
  const auto code = damaged ? Code::corrupt : status == kExitNoFolder ? Code::not_found : Code::io_error;
  return {code, "rclone exited with status " + std::to_string(status) + (message.empty() ? "" : ": " + message)};
}

}  // namespace

base::Result<Object> run_rclone(Names arguments, const Descriptor& input, const RemoteOptions& options,
                                const Tick& tick) {
  const auto directory = temporary_directory(), name = "a temporary file in " + directory;
  TRY_ASSIGN(const auto output, open_scratch_file(directory));
  TRY_ASSIGN(const auto errors, open_scratch_file(directory));
  if (::lseek(*input, 0, SEEK_SET) != 0) return base::fail(base::errno_error("cannot read " + name, errno));
  const auto timeout = std::to_string(base::to_ms(options.timeout)) + "ms";
  arguments.insert(arguments.begin(), "rclone");
  arguments.insert(arguments.end(), {"--quiet", "--ask-password=false", "--retries=1", "--low-level-retries=3",
                                     "--buffer-size=1M", "--timeout=" + timeout, "--contimeout=" + timeout});
  daemon::Child child;  // an upload that outlived partc could overwrite an object of the next writer
  // On a remote that is a local directory, the files get their mode from rclone's umask.
  const auto own_umask = ::umask(077);
  const auto started =
      child.start(std::move(arguments), {.streams = {{*input, *output, *errors}}, .withholds = is_withheld});
  ::umask(own_umask);
  TRY(started);
  TRY_ASSIGN(const int status, await_rclone(child, options, tick));
  if (status == 0) return file_object(output, name);
  TRY_ASSIGN(const auto log, file_object(errors, name));
  TRY_ASSIGN(const auto tail, log.read(log.size - std::min(log.size, kLogTailBytes), kLogTailBytes));
  return base::fail(rclone_error(status, tail));
}

}  // namespace cantle::storage
