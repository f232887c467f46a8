#include "lib/common/daemon/access/audit_log.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>

#include "lib/common/base/ownership.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/time.h"
#include "lib/common/base/utc_text.h"
#include "lib/common/daemon/json.h"

namespace cantle::daemon {
namespace {

constexpr size_t kAuditFieldMax = 8192;

}  // namespace

base::Status AuditLog::write(std::string_view event, const std::vector<base::Field>& fields) const {
  Json json;
  json.object()
      .member("time", base::instant_text(base::SystemClock().wall_ms()))
      .member("source", source_)
      .member("pid", ::getpid())
      .member("event", event);
  for (const auto& field : fields) json.member(field.key, base::printable(field.value.substr(0, kAuditFieldMax), "\n"));
  const auto line = json.end().str() + "\n";
  auto status = append(line);
  if (!status) base::log(base::Level::error, "audit-log-failed", {{"error", status.error().text}});
  if (!status || path_.empty()) {
    const auto entry = "<5>audit " + line;
    (void)!::write(STDERR_FILENO, entry.data(), entry.size());
  }
  return status;
}

base::Status AuditLog::append(std::string_view line) const {
  if (path_.empty()) return base::ok();
  const int fd = ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0640);
  if (fd < 0) return base::fail(base::errno_error("cannot open the audit log " + path_, errno));
  base::inherit_owner(path_);  // the servers share this file with tools that root runs
  const auto written = line.empty() ? 0 : ::write(fd, line.data(), line.size());
  const int error = written < 0 ? errno : ENOSPC;
  ::close(fd);
  if (written == static_cast<ssize_t>(line.size())) return base::ok();
  return base::fail(base::errno_error("cannot write the audit log " + path_, error));
}

}  // namespace cantle::daemon
