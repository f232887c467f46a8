// ZooKeeper ACLs.
//
// A session with credentials gives each persistent znode the current ACL of the cluster's root. Credentials alone
// therefore lock nobody out, and setting the root's ACL switches all sessions over without a restart. Its ephemeral
// znodes always get creator_acl(), which lets zkctl see that their owner has authenticated.
#pragma once

#include <zookeeper/zookeeper.h>

#include <string>
#include <vector>

#include "lib/base/time.h"

namespace cantle::coord::zk {

// ZooKeeper has no watches on ACLs.
constexpr base::Duration kAclPollEvery = std::chrono::seconds(1);

struct AclEntry {
  std::string scheme, id;
  int permissions = 0;
  auto operator<=>(const AclEntry&) const = default;  // NOLINT(modernize-use-nullptr): false positive
};
using Acl = std::vector<AclEntry>;  // sorted

Acl open_acl();
// All permissions for the session's credentials, and read permission for everyone.
Acl creator_acl();
Acl from_library(const ACL_vector& list);
bool is_world_writable(const Acl& acl);
// Whether an ACL that a session has read lists that session's credentials. ZooKeeper masks the digests for others.
bool lists_own_credentials(const Acl& acl);

// An ACL in the library's form. `acl` must outlive it.
class AclView {
 public:
  explicit AclView(const Acl& acl);
  ACL_vector* get();

 private:
  std::vector<::ACL> entries_;
  ACL_vector list_{};
};

}  // namespace cantle::coord::zk
