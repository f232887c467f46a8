#include "cmd/partc/storage/rclone_process.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <optional>

#include "cmd/partc/storage/rclone_log.h"
#include "lib/io/init_process.h"
#include "lib/io/loop.h"

namespace cantle::storage {
namespace {

constexpr int kExitNoFolder = 3, kExitNotStarted = 127;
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

class RcloneChild {
 public:
  RcloneChild() { instances_++; }
  RcloneChild(const RcloneChild&) = delete;
  RcloneChild& operator=(const RcloneChild&) = delete;
  ~RcloneChild() {
    if (pid_ > 0) ::kill(pid_, SIGKILL);
    while (pid_ > 0 && ::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) continue;
    if (--instances_ == 0) io::reap_orphans();
  }

  base::Status start(Names arguments, const std::array<int, 3>& streams) {
    std::vector<char*> words, variables;
    for (auto& argument : arguments) words.push_back(argument.data());
    for (char** variable = environ; *variable != nullptr; variable++)
      if (!is_withheld(*variable)) variables.push_back(*variable);
    words.push_back(nullptr);
    variables.push_back(nullptr);
    std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the exit status is lost
    const pid_t parent = ::getpid();
    pid_ = ::fork();
    if (pid_ < 0) return base::fail(base::errno_error("cannot start rclone", errno));
    if (pid_ > 0) return base::ok();
    // An upload that outlived partc could overwrite an object of the next writer.
    if (::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && ::getppid() == parent && ::dup2(streams[0], 0) == 0 &&
        ::dup2(streams[1], 1) == 1 && ::dup2(streams[2], 2) == 2)
      ::execvpe("rclone", words.data(), variables.data());
    ::_exit(kExitNotStarted);
  }

  // Returns the exit status.
  base::Result<int> wait(const RemoteOptions& options, const Tick& tick) {
    uint64_t seen = 0;
    for (auto deadline = options.loop.refresh_now() + options.timeout;;) {
      int status = 0;
      if (const auto ended = ::waitpid(pid_, &status, WNOHANG); ended != 0) {
        pid_ = 0;
        if (ended < 0) return base::fail(base::errno_error("cannot wait for rclone", errno));
        return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
      }
      const auto now = options.loop.refresh_now();
      if (const auto bytes = transferred(); !bytes || *bytes >= seen + kProgressBytes) {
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

 private:
  // Unlike rclone's statistics, this also advances during listings and checksums. If the kernel does not provide it,
  // only rclone's own timeouts apply.
  std::optional<uint64_t> transferred() const {
    const auto text = file_object("/proc/" + std::to_string(pid_) + "/io").and_then([](const Object& file) {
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

  static inline int instances_ = 0;  // a tick may run rclone too
  pid_t pid_ = 0;
};

base::Error rclone_error(int status, std::string_view log) {
  using base::Code;
  if (status == kExitNotStarted) return {Code::usage, "cannot run rclone; install it with apt install rclone"};
  const auto message = rclone_message(log);
  const auto says = [&](const char* text) { return message.find(text) != std::string::npos; };
  if (says("didn't find section in config"))
    return {Code::usage, "the remote is not in rclone's configuration; run rclone config, or set RCLONE_CONFIG"};
  const bool damaged = says("failed to authenticate decrypted block") || says("not an encrypted file") ||
                       says("too short to be encrypted");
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
  RcloneChild child;
  TRY(child.start(std::move(arguments), {*input, *output, *errors}));
  TRY_ASSIGN(const int status, child.wait(options, tick));
  if (status == 0) return file_object(output, name);
  TRY_ASSIGN(const auto log, file_object(errors, name));
  TRY_ASSIGN(const auto tail, log.read(log.size - std::min(log.size, kLogTailBytes), kLogTailBytes));
  return base::fail(rclone_error(status, tail));
}

}  // namespace cantle::storage
