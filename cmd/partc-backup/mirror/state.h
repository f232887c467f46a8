// The file in which a mirror keeps its clusters and their roles. See lib/design/backup.md.
#pragma once

#include <array>
#include <set>
#include <string>

#include "cmd/partc-backup/mirror/logic/plan.h"
#include "lib/common/model/ids.h"

namespace cantle::mirror {

constexpr size_t kStateBytesMax = size_t{1} << 20;

struct Site {
  std::string coord{}, cluster{}, token_file{};
  model::ClusterUuid uuid{};
  std::string tls_ca{}, tls_cert{}, tls_key{};  // without a CA, the process's TLS settings apply
  friend bool operator==(const Site&, const Site&) = default;
};

struct State {
  std::array<Site, 2> sites{};  // the first primary, and the first standby
  proto::mirror::Roles roles{};
  std::set<std::string> selected{};  // empty: all tables
  // The standby's tables that the mirror has fenced. While the roles change: the tables that take part.
  std::set<std::string> tables{};
  bool old_primary_fenced = false;  // since the last failover
  uint64_t lost_records = 0;        // that the last failback saved
  uint64_t switched_ms = 0;         // when an unreported switchover last made progress
  // Tables of the old primary that a failover fenced but did not promote.
  std::set<model::TableUuid> unpromoted{};
  friend bool operator==(const State&, const State&) = default;

  size_t primary() const { return roles.generation % 2; }
  size_t standby() const { return 1 - primary(); }
};

std::string describe(const Site& site);
std::string state_text(const State& state);
base::Result<State> parse_state(std::string_view text);

}  // namespace cantle::mirror
