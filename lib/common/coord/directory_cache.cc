#include "lib/common/coord/directory_cache.h"

#include <algorithm>
#include <iterator>

namespace cantle::coord {
namespace {

constexpr size_t kChildrenRechecked = 3;
constexpr size_t kChildrenWatchedMax = 2048;  // several caches share the session's kWatchBytesMax

}  // namespace

void DirectoryCache::refresh(Done<base::Nothing> done) {
  waiting_.push_back(std::move(done));
  if (pending_ == 0) begin();
}

void DirectoryCache::begin() {
  running_ = std::exchange(waiting_, {});
  status_ = base::ok();
  pending_ = 1;
  const auto previous = std::exchange(session_id_, session_.session_id());
  if (previous != 0 && previous != session_id_) watched_.clear();
  const auto watch = changed_ ? arm("") : nullptr;
  const auto received = [this, arms = watch != nullptr,
                         all = std::exchange(read_all_, false)](const base::Result<Children>& children) {
    if (children) listed(*children, all);
    if (!children && arms) watched_.erase("");
    finish_one(children ? base::ok() : base::fail(children.error()));
  };
  session_.children(path_, watch, lifetime_.guard(received));
}

void DirectoryCache::listed(const Children& children, bool read_all) {
  const auto& names = children.names;
  std::vector<std::string> differing;
  std::set_symmetric_difference(names.begin(), names.end(), listing_.names.begin(), listing_.names.end(),
                                std::back_inserter(differing));
  // More changes than the names show: a child was removed and created again.
  if (int64_t{children.stat.cversion} - listing_.stat.cversion != std::ssize(differing)) read_all = true;
  listing_ = children;
  for (const auto& name : differing) {
    nodes_.erase(name);
    watched_.erase(name);
  }
  for (size_t i = 0; i < names.size(); ++i)
    if (read_all || !watched_.contains(names[i]) || (i + next_check_) % names.size() < kChildrenRechecked)
      read(names[i]);
  polled_ = true;
  next_check_ += kChildrenRechecked;
}

void DirectoryCache::read(const std::string& name) {
  pending_++;
  const auto watch = polled_ ? arm(name) : nullptr;
  const auto received = [this, name, arms = watch != nullptr](const base::Result<Node>& node) {
    if (!node) {
      const bool removed = node.error().code == base::Code::not_found;
      if (arms || removed) watched_.erase(name);
      if (removed) nodes_.erase(name);
      return finish_one(removed ? base::ok() : base::fail(node.error()));
    }
    auto& known = nodes_[name];
    if (!arms && known.stat.mzxid != node->stat.mzxid) watched_.erase(name);  // its watch is lost or late
    known = *node;
    finish_one(base::ok());
  };
  session_.get(path_ + "/" + name, watch, lifetime_.guard(received));
}

// A watch cannot be cancelled, so each znode gets only one.
Watch DirectoryCache::arm(const std::string& name) {
  if ((!name.empty() && watched_.size() > kChildrenWatchedMax) || !watched_.insert(name).second) return nullptr;
  return lifetime_.guard([this, name] {
    watched_.erase(name);
    if (changed_) changed_();
  });
}

void DirectoryCache::finish_one(const base::Status& status) {
  if (!status) {
    status_ = status;
    read_all_ = true;
  }
  if (--pending_ != 0) return;
  const auto alive = lifetime_.token();
  const auto result = status_;
  for (const auto& done : std::exchange(running_, {})) {
    done(result);
    if (!alive) return;
  }
  if (pending_ == 0 && !waiting_.empty()) begin();
}

}  // namespace cantle::coord
