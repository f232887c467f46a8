#include "lib/common/model/access/policy.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/model/ids.h"

namespace cantle::model::access {

base::Status TableSet::add(std::string_view pattern) {
  if (pattern != "*") TRY(validate_table_name(pattern.substr(0, pattern.size() - (pattern.ends_with('*') ? 1 : 0))));
  patterns_.emplace_back(pattern);
  return base::ok();
}

void TableSet::add_all(const TableSet& other) {
  patterns_.insert(patterns_.end(), other.patterns_.begin(), other.patterns_.end());
}

bool TableSet::contains(std::string_view table) const {
  return std::any_of(patterns_.begin(), patterns_.end(), [&](std::string_view pattern) {
    return pattern.ends_with('*') ? table.starts_with(pattern.substr(0, pattern.size() - 1)) : table == pattern;
  });
}

// No table name contains '*', so a prefix pattern is matched only by an equal or shorter prefix.
bool TableSet::covers(const TableSet& other) const {
  return std::all_of(other.patterns_.begin(), other.patterns_.end(), [&](const auto& p) { return contains(p); });
}

bool Principal::has_roles_of(const Principal& other) const {
  if (other.is_operator && !is_operator) return false;
  return is_server || (!other.is_server && reads.covers(other.reads) && writes.covers(other.writes));
}

std::string hash_token(std::string_view token) { return token.empty() ? "" : base::sha256_hex(token); }

PrincipalPtr Policy::identify(const Credentials& credentials) const {
  if (!credentials.token_hash.empty()) {
    if (const auto it = by_token_hash.find(credentials.token_hash); it != by_token_hash.end()) return it->second;
    return anonymous->permissive ? anonymous : nullptr;
  }
  if (const auto it = by_certificate.find(credentials.certificate); it != by_certificate.end()) return it->second;
  if (credentials.uid)
    if (const auto it = by_uid.find(*credentials.uid); it != by_uid.end()) return it->second;
  return anonymous;
}

}  // namespace cantle::model::access
