#include "lib/coord/zk_acl.h"

#include <algorithm>

namespace cantle::coord::zk {

Acl open_acl() { return {{"world", "anyone", ZOO_PERM_ALL}}; }
Acl creator_acl() { return {{"auth", "", ZOO_PERM_ALL}, {"world", "anyone", ZOO_PERM_READ}}; }

Acl from_library(const ACL_vector& list) {
  Acl acl;
  for (int i = 0; i < list.count; ++i) acl.push_back({list.data[i].id.scheme, list.data[i].id.id, list.data[i].perms});
  std::sort(acl.begin(), acl.end());
  return acl;
}

bool is_world_writable(const Acl& acl) {
  return std::any_of(acl.begin(), acl.end(), [](const AclEntry& entry) {
    return entry.scheme == "world" && (entry.permissions & ~ZOO_PERM_READ) != 0;
  });
}

bool lists_own_credentials(const Acl& acl) {
  return std::any_of(acl.begin(), acl.end(),
                     [](const AclEntry& entry) { return entry.scheme == "digest" && !entry.id.ends_with(":x"); });
}

AclView::AclView(const Acl& acl) {
  for (const auto& entry : acl)
    entries_.push_back(
        {entry.permissions, {const_cast<char*>(entry.scheme.c_str()), const_cast<char*>(entry.id.c_str())}});
}

ACL_vector* AclView::get() {
  list_ = {static_cast<int32_t>(entries_.size()), entries_.data()};
  return &list_;
}

}  // namespace cantle::coord::zk
