#include "cmd/partd/health/members.h"

#include <utility>

namespace cantle::partd {

void Members::live_read(const Peers::Live& live) {
  running_.clear();
  for (const auto& [id, incarnation] : live)
    if (id != peers_.self()) running_.insert(id);
  if (reads_left_ == 0) return read();
  again_ = true;
}

void Members::read() {
  reads_left_ = 1;
  failed_ = false;
  found_ = running_;
  found_written_off_.clear();
  session_.children(layout_.infos(), nullptr, lifetime_.guard([this](const base::Result<coord::Children>& all) {
    if (all)
      for (const auto& name : all->names)
        if (const model::ServerId id{name}; id != peers_.self() && !found_.contains(id)) read_one(id);
    finish_one(all.has_value());
  }));
}

void Members::read_one(const model::ServerId& id) {
  reads_left_++;
  session_.get(layout_.info(id), nullptr, lifetime_.guard([this, id](const base::Result<coord::Node>& node) {
    if (!node) return finish_one(node.error().code == base::Code::not_found);
    const auto info = coord::parse_info(node->value);
    if (info && info->role == coord::Role::partd && !info->dead) found_.insert(id);
    if (info && info->dead && !info->timed_out) found_written_off_.insert(id);
    finish_one(true);
  }));
}

void Members::finish_one(bool ok) {
  failed_ = failed_ || !ok;
  if (--reads_left_ != 0) return;
  if (!failed_) {
    written_off_ = found_written_off_;
    changed_(found_, running_);
  }
  if (std::exchange(again_, false)) read();
}

}  // namespace cantle::partd
