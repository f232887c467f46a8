#include <array>
#include <deque>

#include "cmd/zkctl/security/commands.h"
#include "lib/common/coord/zookeeper/zk_session.h"
#include "lib/common/daemon/access/access_control.h"

namespace cantle::zkctl {
namespace {

using base::Code;
using base::fail;
namespace zk = coord::zk;

constexpr size_t kZnodesInFlight = 256;
constexpr int kAclPassesMax = 5;
// ZooKeeper creates these with an open ACL.
constexpr std::array kEnsembleZnodes{"/", "/zookeeper", "/zookeeper/quota"};

struct ZnodeAcl {
  std::string path;
  zk::Acl acl{};  // empty: the znode was removed meanwhile
  bool ephemeral = false;
};

// Reads and writes the ACLs of a cluster's znodes with pipelined requests.
class AclTree {
 public:
  explicit AclTree(Tool& tool) : tool_(tool) {}

  base::Status connect() {
    TRY_ASSIGN(auto options, daemon::tool_coord_options(tool_.flags()));
    if (!zk::is_zookeeper_url(options.url))
      return fail(Code::usage, "ACLs need ZooKeeper; protect a file:// store with its directory permissions");
    TRY(tool_.cluster());
    const std::chrono::seconds timeout(10);
    TRY_ASSIGN(session_, zk::ZkSession::open(tool_.loop(), options.url, timeout, timeout));
    session_->authenticate(options.auth, options.acl_root);
    return base::ok();
  }

  // The root comes first.
  base::Result<std::deque<ZnodeAcl>> read() {
    std::deque<ZnodeAcl> znodes{{tool_.at().root()}};
    session_->sync(znodes[0].path, expect<base::Nothing>([](const auto&) {}));
    for (size_t i = 0; i < znodes.size(); ++i) {
      auto& znode = znodes[i];
      session_->children(znode.path, nullptr, expect<coord::Children>([&](const coord::Children& children) {
                           znode.ephemeral = children.stat.ephemeral_owner != 0;
                           for (const auto& name : children.names) znodes.push_back({znode.path + "/" + name});
                         }));
      session_->get_acl(znode.path, expect<zk::Acl>([&](const zk::Acl& acl) { znode.acl = acl; }));
      if (pending_ >= kZnodesInFlight || i + 1 == znodes.size()) TRY(wait());
    }
    if (znodes[0].acl.empty()) return fail(Code::not_found, "no znode " + znodes[0].path);
    std::erase_if(znodes, [](const ZnodeAcl& znode) { return znode.acl.empty(); });
    return znodes;
  }

  // Sets the root's ACL and copies it to every persistent znode. Returns the number of znodes changed below the root.
  base::Result<size_t> apply(const zk::Acl& acl) {
    set(tool_.at().root(), acl);
    TRY(wait());
    size_t changed = 0;
    for (int pass = 0; pass < kAclPassesMax; ++pass) {
      // Until they have polled the root, running servers create znodes with the previous ACL.
      if (pass == 1) tool_.loop().run_for(2 * zk::kAclPollEvery, [] { return false; });
      TRY_ASSIGN(const auto count, copy_root_acl());
      changed += count;
      if (count == 0 && pass > 0) return changed;
    }
    return fail(Code::conflict, "znodes keep appearing with another ACL; see zkctl acl check");
  }

  base::Status apply_to_ensemble(const zk::Acl& acl) {
    for (const char* path : kEnsembleZnodes) set(path, acl);
    return wait();
  }

  base::Result<std::deque<ZnodeAcl>> read_ensemble() {
    std::deque<ZnodeAcl> znodes;
    for (const char* path : kEnsembleZnodes)
      session_->get_acl(path, expect<zk::Acl>([&znodes, path](const zk::Acl& acl) { znodes.push_back({path, acl}); }));
    TRY(wait());
    return znodes;
  }

 private:
  base::Result<size_t> copy_root_acl() {
    TRY_ASSIGN(const auto znodes, read());
    size_t count = 0;
    for (const auto& znode : znodes) {
      const auto wanted = zk::inherited_acl(znodes[0].acl, znode.path);
      if (znode.acl == wanted || (znode.ephemeral && !zk::is_world_writable(znode.acl))) continue;
      set(znode.path, wanted);
      if (++count % kZnodesInFlight == 0) TRY(wait());
    }
    TRY(wait());
    return count;
  }

  void set(const std::string& path, const zk::Acl& acl) {
    session_->set_acl(path, acl, expect<base::Nothing>([](const auto&) {}));
  }

  template <class T, class Use>
  coord::Done<T> expect(Use use) {
    ++pending_;
    return [this, use](const base::Result<T>& result) {
      --pending_;
      if (result) return use(*result);
      if (result.error().code != Code::not_found && status_) status_ = fail(result.error());
    };
  }

  // Each request has its own deadline.
  base::Status wait() {
    while (pending_ > 0) tool_.loop().run_for(std::chrono::seconds(1), [this] { return pending_ == 0; });
    return status_;
  }

  Tool& tool_;
  std::unique_ptr<zk::ZkSession> session_;
  size_t pending_ = 0;
  base::Status status_ = base::ok();
};

base::Status check_owners_authenticated(AclTree& tree) {
  TRY_ASSIGN(const auto znodes, tree.read());
  if (!zk::is_world_writable(znodes[0].acl) && !zk::lists_own_credentials(znodes[0].acl))
    return fail(Code::denied, "the cluster is secured with other credentials; add them to --coord-auth-file");
  for (const auto& znode : znodes)
    if (znode.ephemeral && !zk::lists_own_credentials(znode.acl))
      return fail(daemon::unsafe(
          "the process that owns " + znode.path + " would be locked out; restart it with the same --coord-auth-file",
          "--force"));
  return base::ok();
}

base::Result<int> apply_acl(Tool& tool, AclTree& tree, std::string_view event, const zk::Acl& acl, bool ensemble) {
  TRY(daemon::audit_tool_action(tool.flags(), event, tool.at().root()));
  if (ensemble) TRY(tree.apply_to_ensemble(acl));
  TRY_ASSIGN(const auto changed, tree.apply(acl));
  daemon::print_object(tool.format(), {{"root", tool.at().root()}, {"changed", changed}});
  return daemon::kExitDone;
}

}  // namespace

base::Result<int> acl_secure(Tool& tool, const SecurityFlags& flags) {
  AclTree tree(tool);
  TRY(tree.connect());
  if (tool.flags().coord_auth_file.empty()) return fail(Code::usage, "--coord-auth-file is required");
  if (!flags.force) TRY(check_owners_authenticated(tree));
  return apply_acl(tool, tree, "acl-secure", zk::creator_acl(), flags.ensemble);
}

base::Result<int> acl_open(Tool& tool, const SecurityFlags& flags) {
  AclTree tree(tool);
  TRY(tree.connect());
  return apply_acl(tool, tree, "acl-open", zk::open_acl(), flags.ensemble);
}

base::Result<int> acl_check(Tool& tool, const SecurityFlags& flags) {
  AclTree tree(tool);
  TRY(tree.connect());
  TRY_ASSIGN(const auto znodes, tree.read());
  daemon::Printer out(tool.format(), {"path", "problem"});
  TRY_ASSIGN(const auto outside, flags.ensemble ? tree.read_ensemble() : std::deque<ZnodeAcl>());
  for (const auto& znode : outside)
    if (zk::is_world_writable(znode.acl)) out.row({znode.path, "anyone can change it"});
  for (const auto& znode : znodes) {
    if (zk::is_world_writable(znode.acl))
      out.row({znode.path, "anyone can change it"});
    else if (!znode.ephemeral && znode.acl != zk::inherited_acl(znodes[0].acl, znode.path))
      out.row({znode.path,
               znode.acl == znodes[0].acl ? "anyone can read its split key" : "its ACL differs from the root's"});
  }
  return out.rows() == 0 ? daemon::kExitDone : daemon::kExitFindings;
}

}  // namespace cantle::zkctl
