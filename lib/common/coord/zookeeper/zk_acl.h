// ZooKeeper ACLs.
//
// A session with credentials gives each persistent znode the current ACL of the cluster's root. Credentials alone
// therefore lock nobody out, and setting the root's ACL switches all sessions over without a restart. Its ephemeral
// znodes always get creator_acl(), which lets zkctl see that their owner has authenticated. Region znodes hold
// split keys, which are users' keys, so only credentials give access to them in a secured cluster.
#pragma once

#include <zookeeper/zookeeper.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/time.h"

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
// ZooKeeper's name for the holder of "user:password".
std::string digest_id(const std::string& credentials);
// Names the credentials in creator_acl(). Over TLS, ZooKeeper would also grant its rights to the client's certificate.
Acl with_digests(Acl acl, const std::vector<std::string>& credentials);
// The ACL of the persistent znode at `path` in a cluster whose root has the ACL `root`.
Acl inherited_acl(Acl root, std::string_view path);
Acl from_library(const ACL_vector& list);
bool is_world_writable(const Acl& acl);
// Whether an ACL that a session has read lists that session's credentials. ZooKeeper masks the digests for others.
bool lists_own_credentials(const Acl& acl);

// An ACL in the library's form.
class AclView {
 public:
  explicit AclView(Acl acl);
  ACL_vector* get();

 private:
  std::shared_ptr<const Acl> acl_;  // entries_ points into it, also in a copy
  std::vector<::ACL> entries_;
  ACL_vector list_{};
};

}  // namespace cantle::coord::zk
