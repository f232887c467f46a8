// DirectoryCache: the values of a znode's children, for readers that poll them.
//
//   cache.refresh([&](Status read) { for (auto& [name, node] : cache.nodes()) ... });
//
// A refresh lists the directory and reads the children whose watch has fired. In case a watch was lost, it also reads
// three others in turn. An unchanged directory therefore costs four requests, up to 2,048 children; further ones are
// not watched, and are read every time. Call invalidate() first if safety depends on the result.
// Children are watched from the second refresh on, so a cache that is used once leaves no watches on them.
//
// Threads: the loop's. Ownership: the session outlives it. No callback runs after it is destroyed.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/coord.h"

namespace cantle::coord {

class DirectoryCache {
 public:
  // `changed` is called when a watch fires.
  DirectoryCache(Session& session, std::string path, Watch changed = {})
      : session_(session), path_(std::move(path)), changed_(std::move(changed)) {}

  // `done` follows a listing that was requested after this call. After a failure, nodes() may be partly updated.
  void refresh(Done<base::Nothing> done);
  // Makes the next refresh read every child.
  void invalidate() { read_all_ = true; }
  const std::map<std::string, Node>& nodes() const { return nodes_; }

 private:
  void begin();
  void listed(const Children& children, bool read_all);
  void read(const std::string& name);
  Watch arm(const std::string& name);
  void finish_one(const base::Status& status);

  Session& session_;
  std::string path_;
  Watch changed_;
  std::map<std::string, Node> nodes_;
  std::set<std::string> watched_;  // the empty name is the directory
  Children listing_;
  std::vector<Done<base::Nothing>> running_, waiting_;
  base::Status status_ = base::ok();
  uint64_t session_id_ = 0;
  size_t pending_ = 0, next_check_ = 0;
  bool read_all_ = false, polled_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::coord
