#include "cmd/zkctl-site/setup/rotation.h"

#include <absl/strings/str_replace.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <cstdlib>

#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/host_files.h"
#include "cmd/zkctl-site/setup/principals.h"

namespace cantle::zkctl::setup {
namespace {

constexpr const char *kNextPasswordFile = "zk-next.auth", *kBothPasswordsFile = "zk-both.auth";

size_t removed_hosts(const Plan& plan) { return plan.hosts.size() - plan.current_hosts().size(); }
size_t secret_number(const std::string& line) { return std::strtoul(line.c_str(), nullptr, 10); }

// See zoo.sh for the format.
base::Status rotate_peer_secret(const Site& site, base::Random& random, size_t stage) {
  TRY_ASSIGN(const auto text, site.has(kPeerSecretsFile) ? site.read(kPeerSecretsFile) : "0:");
  const std::vector<std::string> lines = absl::StrSplit(text, '\n', absl::SkipEmpty());
  if (lines.empty())
    return base::fail(base::Code::corrupt, site.path(kPeerSecretsFile) + " is empty; copy it from a host");
  const auto [oldest, newest] = std::ranges::minmax(lines, {}, secret_number);
  const auto next = std::to_string(secret_number(newest) + 1) + ":" + random_secret(random);
  return site.write(kPeerSecretsFile, (stage == 1   ? lines[0] + "\n" + next
                                       : stage == 2 ? newest + "\n" + oldest
                                                    : newest) +
                                          "\n");
}

base::Status rotate_password(const Site& site, base::Random& random, Plan& plan, size_t stage,
                             const SecureZnodes& secure) {
  if (stage == 1) {
    const bool known_outside = plan.revoked_hosts < removed_hosts(plan) || site.has(kLostCaFile);
    plan.revoked_hosts = removed_hosts(plan);
    return known_outside ? site.write(kNextPasswordFile, "cantle:" + random_secret(random) + "\n") : base::ok();
  }
  if (!site.has(kNextPasswordFile)) return base::ok();
  if (stage == 3) {
    TRY(secure(site.path("zk.auth")));
    return site.remove(kNextPasswordFile);
  }
  TRY_ASSIGN(const auto next, site.read(kNextPasswordFile));
  TRY_ASSIGN(const auto present, site.read("zk.auth"));
  if (present == next) return base::ok();
  TRY(site.write(kBothPasswordsFile, next + present));
  const auto secured = secure(site.path(kBothPasswordsFile));
  TRY(site.remove(kBothPasswordsFile));
  return secured ? site.write("zk.auth", next) : secured;
}

base::Status rotate_ca(const Site& site, const Plan& plan, size_t stage) {
  for (const auto& host : plan.current_hosts())
    if (stage == 2) TRY(remove_certificate(site, host.name()));
  if (stage != 3) return base::ok();
  TRY_ASSIGN(const auto lost, site.read(kLostCaFile));
  TRY_ASSIGN(const auto both, site.read("certs/ca.pem"));
  TRY(site.write("certs/ca.pem", absl::StrReplaceAll(both, {{lost, ""}})));
  return site.remove(kLostCaFile);
}

}  // namespace

bool has_old_passwords(const Site& site, const Plan& plan) {
  return plan.rotation_stages % kRotationStages != 0 || plan.revoked_hosts < removed_hosts(plan) ||
         site.has(kNextPasswordFile) || (plan.own_ensemble && site.read_line(kPeerSecretsFile).value_or("0:") == "0:");
}

base::Status advance_rotation(const Site& site, base::Random& random, const SecureZnodes& secure) {
  TRY_ASSIGN(auto plan, site.read_plan());
  const size_t stage = plan.rotation_stages++ % kRotationStages + 1;
  if (plan.uses_zookeeper()) TRY(rotate_password(site, random, plan, stage, secure));
  if (plan.own_ensemble) TRY(rotate_peer_secret(site, random, stage));
  if (site.has(kLostCaFile)) TRY(rotate_ca(site, plan, stage));
  TRY(write_derived_files(site, plan));
  return site.write("plan", plan.text());
}

base::Status write_tls_stage(const Site& site, base::Random& random, size_t stage) {
  TRY_ASSIGN(auto plan, site.read_plan());
  plan.set_tls_stage(stage);
  if (stage == deploy::kTlsRequired) TRY(site.write(kNextPasswordFile, "cantle:" + random_secret(random) + "\n"));
  TRY(write_coord(site, plan));
  TRY(write_derived_files(site, plan));
  return site.write("plan", plan.text());
}

base::Status replace_passwords(const Site& site, base::Random& random) {
  TRY_ASSIGN(auto plan, site.read_plan());
  TRY(site.write("zk.auth", "cantle:" + random_secret(random) + "\n"));
  TRY(site.write(kPeerSecretsFile, "1:" + random_secret(random) + "\n"));
  TRY(site.remove(kNextPasswordFile));
  plan.revoked_hosts = removed_hosts(plan);
  plan.rotation_stages += kRotationStages - plan.rotation_stages % kRotationStages;
  TRY(write_derived_files(site, plan));
  return site.write("plan", plan.text());
}

}  // namespace cantle::zkctl::setup
