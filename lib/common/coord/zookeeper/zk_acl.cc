#include "lib/common/coord/zookeeper/zk_acl.h"

#include <absl/strings/escaping.h>
#include <openssl/sha.h>

#include <algorithm>

namespace cantle::coord::zk {

Acl open_acl() { return {{"world", "anyone", ZOO_PERM_ALL}}; }
Acl creator_acl() { return {{"auth", "", ZOO_PERM_ALL}, {"world", "anyone", ZOO_PERM_READ}}; }

std::string digest_id(const std::string& credentials) {
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  SHA1(reinterpret_cast<const unsigned char*>(credentials.data()), credentials.size(),
       reinterpret_cast<unsigned char*>(digest.data()));
  return credentials.substr(0, credentials.find(':')) + ":" + absl::Base64Escape(digest);
}

Acl with_digests(Acl acl, const std::vector<std::string>& credentials) {
  if (std::erase_if(acl, [](const AclEntry& entry) { return entry.scheme == "auth"; }) == 0) return acl;
  for (const auto& secret : credentials) acl.push_back({"digest", digest_id(secret), ZOO_PERM_ALL});
  std::sort(acl.begin(), acl.end());
  return acl;
}

Acl inherited_acl(Acl root, std::string_view path) {
  const auto parent = [](std::string_view p) { return p.substr(0, std::min(p.rfind('/'), p.size())); };
  const bool region = parent(path).ends_with("/regions") && parent(parent(parent(path))).ends_with("/distribution");
  if (region && !is_world_writable(root)) std::erase_if(root, [](const AclEntry& e) { return e.scheme == "world"; });
  return root;
}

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

AclView::AclView(Acl acl) : acl_(std::make_shared<const Acl>(std::move(acl))) {
  for (const auto& entry : *acl_)
    entries_.push_back(
        {entry.permissions, {const_cast<char*>(entry.scheme.c_str()), const_cast<char*>(entry.id.c_str())}});
}

ACL_vector* AclView::get() {
  list_ = {static_cast<int32_t>(entries_.size()), entries_.data()};
  return &list_;
}

}  // namespace cantle::coord::zk
