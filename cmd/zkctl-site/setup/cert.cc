#include <absl/strings/str_join.h>

#include <algorithm>
#include <cstdio>
#include <ctime>

#include "cmd/zkctl-site/setup/certificates.h"
#include "cmd/zkctl-site/setup/commands.h"
#include "lib/common/base/utc_text.h"
#include "lib/common/daemon/duration.h"

namespace cantle::zkctl::setup {
namespace {

base::Result<base::Duration> validity_of(const CertFlags& flags, const std::string& name) {
  if (flags.valid.empty()) return name == kCaName ? kCaValidity : kCertificateValidity;
  TRY_ASSIGN(const auto validity, daemon::parse_period("--valid", flags.valid));
  if (validity < std::chrono::hours(1)) return base::fail(base::Code::usage, "--valid must be at least 1h");
  return validity;
}

// Prints each certificate as soon as it is written, so that a later failure hides nothing.
class CertificatePrinter {
 public:
  CertificatePrinter(const daemon::GlobalFlags& global, const CertificateDirectory& directory)
      : directory_(directory), out_(global.format, {"name", "kind", "hosts", "expires", "certificate"}) {}

  void row(const CertificateInfo& info) {
    const auto hosts = absl::StrJoin(info.hosts, ",");
    const char* use = hosts.empty() ? "client" : "server";
    out_.row({info.name, info.is_ca ? "ca" : use, hosts.empty() ? daemon::Cell(daemon::Missing{}) : daemon::Cell(hosts),
              base::utc_text(info.expires * 1000), directory_.certificate_path(info.name)});
  }

  base::Status written(const std::string& name) {
    TRY_ASSIGN(const auto info, directory_.inspect(name));
    TRY_ASSIGN(const auto ca, directory_.inspect(kCaName));
    if (!info.is_ca && info.expires == ca.expires)
      std::fprintf(stderr, "zkctl: warning: %s expires together with the CA; run zkctl cert renew ca\n", name.c_str());
    row(info);
    return base::ok();
  }

 private:
  const CertificateDirectory& directory_;
  daemon::Printer out_;
};

}  // namespace

base::Result<int> cert_ca(const daemon::GlobalFlags& global, const CertFlags& flags) {
  const CertificateDirectory directory(flags.directory);
  TRY_ASSIGN(const auto validity, validity_of(flags, kCaName));
  TRY(directory.create_ca(global.cluster, validity));
  TRY(CertificatePrinter(global, directory).written(kCaName));
  return daemon::kExitDone;
}

base::Result<int> cert_issue(const daemon::GlobalFlags& global, const CertFlags& flags) {
  const CertificateDirectory directory(flags.directory);
  TRY_ASSIGN(const auto validity, validity_of(flags, flags.name));
  TRY(directory.issue(flags.name, flags.hosts, validity));
  TRY(CertificatePrinter(global, directory).written(flags.name));
  return daemon::kExitDone;
}

base::Result<int> cert_renew(const daemon::GlobalFlags& global, const CertFlags& flags) {
  const CertificateDirectory directory(flags.directory);
  auto names = flags.names;
  if (names.empty()) {
    TRY_ASSIGN(const auto within, daemon::parse_period("--within", flags.within));
    const auto due = static_cast<int64_t>(base::SystemClock().wall_ms() / 1000) + within / std::chrono::seconds(1);
    TRY(directory.inspect(kCaName));  // a wrong --dir must not look as if nothing were due
    TRY_ASSIGN(const auto all, directory.list());
    for (const auto& info : all)
      if (info.expires <= due) names.push_back(info.name);
  }
  std::stable_partition(names.begin(), names.end(), [](const std::string& name) { return name == kCaName; });
  CertificatePrinter out(global, directory);
  for (const auto& name : names) {
    TRY_ASSIGN(const auto validity, validity_of(flags, name));
    TRY(directory.renew(name, validity));
    TRY(out.written(name));
  }
  return daemon::kExitDone;
}

base::Result<int> cert_list(const daemon::GlobalFlags& global, const CertFlags& flags) {
  const CertificateDirectory directory(flags.directory);
  TRY_ASSIGN(const auto all, directory.list());
  CertificatePrinter out(global, directory);
  for (const auto& info : all) out.row(info);
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl::setup
