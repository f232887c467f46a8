#include "lib/common/base/pid_alias.h"

#include <sys/syscall.h>
#include <unistd.h>

#include "lib/common/base/random.h"

namespace cantle::base {
namespace {

constexpr pid_t kPidAliasMin = 1'000'000'000;  // Linux has at most 4,194,304 PIDs

thread_local pid_t g_pid_alias = 0;

}  // namespace

PidAlias::PidAlias(pid_t alias) { g_pid_alias = alias; }
PidAlias::~PidAlias() { g_pid_alias = 0; }

pid_t PidAlias::random() { return kPidAliasMin + static_cast<pid_t>(SystemRandom().below(kPidAliasMin)); }

}  // namespace cantle::base

// A library may call this before a sanitizer has started.
extern "C" [[gnu::no_sanitize("address", "thread", "undefined")]] pid_t getpid() noexcept {
  const pid_t alias = cantle::base::g_pid_alias;
  return alias != 0 ? alias : static_cast<pid_t>(::syscall(SYS_getpid));
}
