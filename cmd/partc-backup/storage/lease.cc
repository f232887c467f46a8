#include "cmd/partc-backup/storage/lease.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <optional>

#include "lib/common/base/bytes.h"
#include "lib/common/base/random.h"

namespace cantle::storage {
namespace {

constexpr base::Duration kLeaseRetry = std::chrono::seconds(5);

// Empty if it cannot be read.
std::string proc_text(const std::string& path) {
  return file_object(path).and_then([](const Object& file) { return file.read(0, 4096); }).value_or("");
}

// Identifies the scope of process IDs. Empty if unknown.
std::string pid_scope() {
  std::error_code error;
  const auto pids = std::filesystem::read_symlink("/proc/self/ns/pid", error);
  const auto boot = proc_text("/proc/sys/kernel/random/boot_id");
  return error || boot.empty() ? "" : base::to_hex(base::hash128(boot + pids.string())).substr(0, 16);
}

// Tells a process from a later one with the same ID. Empty if unknown.
std::string process_start(pid_t pid) {
  constexpr int kFieldsAfterName = 20;
  const auto text = proc_text("/proc/" + std::to_string(pid) + "/stat");
  auto at = text.rfind(')');
  if (at != std::string::npos && text.compare(at, 3, ") Z") == 0) return "exited";
  for (int i = 0; i < kFieldsAfterName && at != std::string::npos; i++) at = text.find(' ', at + 1);
  return at == std::string::npos ? "" : text.substr(at + 1, text.find(' ', at + 1) - at - 1);
}

// Empty if unknown. An object of this process is left from a release that failed.
std::optional<bool> holder_is_running(const std::string& name) {
  const auto scope = pid_scope();
  if (scope.empty() || !name.starts_with(scope + "-")) return std::nullopt;
  char* rest = nullptr;
  const auto pid = static_cast<pid_t>(std::strtol(&name[scope.size() + 1], &rest, 10));
  if (pid <= 0) return std::nullopt;
  if (pid == ::getpid() || (::kill(pid, 0) != 0 && errno == ESRCH)) return false;
  const auto start = process_start(pid);
  if (start.empty()) return std::nullopt;
  return std::string_view(rest).starts_with("-" + start + "-");
}

bool has_only(const Names& names, const Names& allowed) {
  return std::ranges::all_of(names, [&](const auto& name) { return std::ranges::contains(allowed, name); });
}

}  // namespace

std::string lease_holder() {
  const auto scope = pid_scope(), start = process_start(::getpid());
  return (scope.empty() || start.empty() ? "unknown" : scope) + "-" + std::to_string(::getpid()) + "-" + start + "-" +
         std::to_string(base::SystemRandom().below(UINT32_MAX));
}

Lease::~Lease() {
  if (own_.empty()) return;
  if (const auto removed = folder_->remove(own_); !removed)
    options_.notify("warning: " + removed.error().text + "; the lock will expire instead");
}

base::Status Lease::acquire() {
  TRY_ASSIGN(const auto others, folder_->list());
  if (!others.empty()) {
    TRY(await_expiry(others));
    TRY(folder_->remove(others));
  }
  return renew();
}

base::Status Lease::await_expiry(const Names& others) {
  bool unknown = false;
  for (const auto& name : others) {
    const auto running = holder_is_running(name);
    if (running.value_or(false)) return busy();
    unknown = unknown || !running;
  }
  if (!unknown) return base::ok();
  options_.notify(options_.guarded + " is locked; waiting up to " + std::to_string(base::to_ms(kLeaseExpiry) / 1000) +
                  " s to see whether its writer is still running");
  for (const auto deadline = options_.now() + kLeaseExpiry; options_.now() < deadline;) {
    options_.sleep(kLeaseRetry);
    TRY_ASSIGN(const auto names, folder_->list());
    if (names.empty()) break;
    if (!has_only(names, others)) return busy();
  }
  return base::ok();
}

base::Status Lease::renew() {
  const auto began = options_.now();
  // A failed attempt keeps its name, so that an outage cannot make the list grow.
  const auto name = options_.holder + "." + std::to_string(renewals_);
  const bool repeated = std::ranges::contains(own_, name);
  if (!repeated) own_.push_back(name);
  TRY(folder_->put_bytes(name, ""));
  TRY_ASSIGN(const auto names, folder_->list());
  if (confirmed_.empty() && !has_only(names, own_)) return busy();
  if (!confirmed_.empty() && !std::ranges::contains(names, confirmed_))
    return base::fail(base::Code::conflict,
                      "another backup has taken over " + options_.guarded + "; give each job its own directory");
  if (!std::ranges::contains(names, name))
    return base::fail(base::Code::io_error,
                      "cannot lock " + options_.guarded + ": a new object is not listed; use consistent storage");
  confirmed_ = name;
  renewals_++;
  if (own_.size() > 1) TRY(folder_->remove({own_.begin(), own_.end() - 1}));
  own_ = {name};
  if (repeated) return renew();  // a contender may have been watching that name
  renew_at_ = began + kLeaseRenewEvery;
  valid_until_ = began + kLeaseValid;
  return base::ok();
}

base::Status Lease::hold() {
  const auto lost = [&] { return !status_ && status_.error().code == base::Code::conflict; };
  if (!lost() && options_.now() >= renew_at_) {
    status_ = renew();
    if (!status_) renew_at_ = options_.now() + kLeaseRetry;
  }
  if (!lost() && options_.now() < valid_until_) return base::ok();
  if (!status_) return status_;
  return base::fail(base::Code::unavailable, "the lock on " + options_.guarded + " expired while it was renewed");
}

base::Status Lease::busy() const {
  return base::fail(base::Code::conflict,
                    "another backup is writing to " + options_.guarded + "; wait for it to finish");
}

}  // namespace cantle::storage
