#include "cmd/mdserver/meta/node_watch.h"

#include <optional>
#include <utility>

#include "lib/control/hosts/server_hosts.h"

namespace cantle::meta {

NodeWatch::NodeWatch(coord::Session& session, coord::Layout layout, coord::Timers& timers)
    : session_(session), layout_(std::move(layout)), timers_(timers) {}

void NodeWatch::start() { poll(); }

void NodeWatch::poll() {
  update([](bool) {});
  timers_.after(kNodesPoll, lifetime_.guard([this] { poll(); }));
}

// Callers decide by the result, so it must not depend on watches.
void NodeWatch::refresh(std::function<void(bool)> done) {
  read_all_ = true;
  update(std::move(done));
}

void NodeWatch::update(std::function<void(bool)> done) {
  next_.push_back(std::move(done));
  if (!busy_) begin();
}

void NodeWatch::begin() {
  busy_ = true;
  running_.swap(next_);
  if (std::exchange(read_all_, false)) {
    active_.invalidate();
    infos_.invalidate();
  }
  session_.sync(layout_.active(), lifetime_.guard([this](const base::Status& synced) {
    if (!synced) return finish(false);
    const auto first = std::make_shared<std::optional<bool>>();
    const auto one_done = [this, first](const base::Status& read) {
      if (*first) return finish(**first && read);
      *first = read.has_value();
    };
    active_.refresh(one_done);
    infos_.refresh(one_done);
  }));
}

void NodeWatch::finish(bool read) {
  if (read) {
    NodesView view;
    for (const auto& [name, node] : active_.nodes()) {
      const auto active = coord::parse_active(node.value);
      if (!active) continue;
      (active->role == coord::Role::mdserver ? view.mdservers : view.partds).insert(model::ServerId{name});
      actives_[{name}] = *active;
    }
    for (const auto& [name, node] : infos_.nodes())
      if (auto info = coord::parse_info(node.value)) view.infos[{name}] = std::move(*info);
    const auto located = hosts::locate(view.infos, actives_);
    for (const auto& [id, info] : view.infos) view.hosts[id] = located.for_placement(id);
    view_ = std::move(view);
  }
  const auto alive = lifetime_.token();
  const auto waiting = std::move(running_);
  running_.clear();
  for (const auto& done : waiting) {
    done(read);
    if (!alive) return;
  }
  busy_ = false;
  if (!next_.empty()) begin();
}

}  // namespace cantle::meta
