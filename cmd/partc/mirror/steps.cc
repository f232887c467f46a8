#include "cmd/partc/mirror/steps.h"

#include <algorithm>

#include "cmd/partc/backup/logic/positions.h"
#include "cmd/partc/backup/time_text.h"
#include "cmd/partc/mirror/table_sync.h"

namespace cantle::mirror {

using base::Code;
using proto::mirror::Step;

constexpr base::Duration kIsolateTimeout = std::chrono::seconds(5), kWaitPoll = std::chrono::milliseconds(100);

base::Status Steps::run(proto::mirror::Command command) {
  TRY_ASSIGN(const auto steps, proto::mirror::plan(command, directory_.state().roles.phase));
  for (const auto step : steps) {
    auto status = perform(step);
    if (status) continue;
    // The state is read again, because a failed write may still have changed the roles.
    if (step == Step::hand_over && directory_.load() &&
        directory_.state().roles.phase == proto::mirror::Phase::switching)
      status.error().text += perform(Step::open) ? "; the switchover was undone"
                                                 : "; the primary may refuse writes until the command is repeated";
    return status;
  }
  return base::ok();
}

base::Status Steps::perform(Step step) {
  auto next = directory_.state();
  switch (step) {
    case Step::follow:
    case Step::catch_up:
      TRY(start_following());
      TRY(step == Step::catch_up || flags_.once ? follower_->catch_up() : follower_->run());
      return base::ok();
    case Step::wait: return wait();
    case Step::announce:
      next.tables.clear();
      for (const auto& map : follower_->tables()) next.tables.insert(map->name);
      if (next.tables.empty()) return base::fail(Code::not_found, "the primary has no quorum table to switch over");
      break;
    case Step::hand_over: TRY(hand_over()); break;
    case Step::promote: TRY(promote(next)); break;
    case Step::open: TRY(set_fence(next.primary(), false, times_.timeout)); break;
    case Step::isolate: return isolate();
    case Step::rejoin: TRY(rejoin()); break;
  }
  next.roles = after(next.roles, step);
  return directory_.save(std::move(next));
}

base::Result<ClusterSite*> Steps::site(size_t index) {
  if (!sites_[index]) {
    TRY_ASSIGN(sites_[index], ClusterSite::connect(tool_, directory_.state().sites[index]));
  }
  return sites_[index].get();
}

void Steps::report_job() {
  for (const auto& connected : sites_)
    if (connected) job_.report(connected->tool());
}

base::Status Steps::start_following() {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* standby, site(state.standby()));
  standby_.emplace(*standby, directory_, flags_.replicas, times_.timeout);
  auto last = standby_->recover();
  if (!last && last.error().code == Code::corrupt) last.error().text += "; remove it to copy the tables again";
  TRY(last);
  TRY(directory_.poll());
  TRY_ASSIGN(auto* primary, site(state.primary()));
  standby_->set_primary(primary->client());
  const auto poll = [this, primary, standby] {
    job_.report_if_due({&primary->tool(), &standby->tool()});
    return directory_.poll();
  };
  follower_.emplace(primary->tool(), primary->client(), *standby_, job_,
                    backup::Follower::Options{{state.selected.begin(), state.selected.end()},
                                              times_.interval,
                                              times_.timeout,
                                              directory_.path(),
                                              true,
                                              poll});
  return follower_->resume(*last);
}

base::Status Steps::wait() {
  const std::string text = "the mirror is stopped after a failover; run partc mirror failback " + directory_.path();
  if (flags_.once) return base::fail(Code::conflict, text);
  tool_.report(Code::conflict, text);
  job_.set_problem(text);
  if (!flags_.job.name.empty() && site(directory_.state().primary())) report_job();
  for (;; tool_.loop().run_for(kWaitPoll, [] { return false; })) TRY(directory_.poll());
}

base::Status Steps::set_fence(size_t index, bool closed, base::Duration timeout) {
  TRY_ASSIGN(auto* cluster, site(index));
  TRY_ASSIGN(const auto maps, cluster->find(directory_.state().tables));
  TRY(cluster->fence(maps, closed, timeout));
  return base::ok();
}

// Ends with a segment for the other direction, from which the old primary continues without a copy.
base::Status Steps::hand_over() {
  const auto& state = directory_.state();
  TRY(set_fence(state.primary(), true, times_.timeout));
  TRY(follower_->store_instant());
  const auto sources = follower_->tables();
  auto& standby = *sites_[state.standby()];
  TRY_ASSIGN(const auto targets, standby.find(state.tables));
  if (sources.size() != state.tables.size() || targets.size() != sources.size())
    return base::fail(Code::unavailable, "a table was dropped or has to be copied again; retry");
  TRY_ASSIGN(const auto mark, client::Marker(standby.client()).take(client::mark_request(targets), times_.timeout));
  backup::Cut reverse{{.number = 1, .time_ms = mark.time_ms}, {}};
  for (size_t i = 0; i < targets.size(); i++)
    reverse.segment.tables.push_back(
        {.name = targets[i]->name,
         .uuid = targets[i]->table,
         .base_id = std::string(sources[i]->table.view()),
         .cursor = proto::watch::format_cursor(proto::marks::cursor_at(mark, targets[i]->table))});
  return backup::write_segment(directory_.segment_path(state.standby()), reverse);
}

base::Status Steps::promote(State& next) {
  TRY_ASSIGN(auto* standby, site(next.standby()));
  TRY_ASSIGN(auto last, Standby(*standby, directory_, 0, times_.timeout).recover());
  std::erase_if(last.tables, [](const auto& table) { return table.cursor.empty(); });
  if (last.tables.empty())
    return base::fail(Code::conflict, "the standby has no complete table; partc mirror open accepts partial copies");
  for (const auto& table : next.tables) {
    if (last.find(table) != nullptr) continue;
    tool_.report(Code::conflict, "table " + table + " is not promoted: it was being copied, or was dropped or opened");
    partial_ = true;
  }
  std::erase_if(next.tables, [&](const auto& table) { return last.find(table) == nullptr; });
  return backup::remove_file(directory_.segment_path(next.standby()));
}

base::Status Steps::isolate() {
  const auto old = directory_.state().standby();
  if (const auto last = directory_.segment(old); last && *last) {
    const auto instant_ms = (*last)->segment().time_ms;
    const auto mark = site(directory_.state().primary()).and_then([](ClusterSite* promoted) {
      return client::Marker(promoted->client()).take({}, kIsolateTimeout);
    });
    const auto now_ms = mark ? mark->time_ms : tool_.loop().wall_ms();
    report_.emplace_back("writes_lost_after", backup::instant_text(instant_ms));
    report_.emplace_back("loss_window_ms", std::max(now_ms, instant_ms) - instant_ms);
  }
  const auto fenced = set_fence(old, true, kIsolateTimeout);
  report_.emplace_back("old_primary_fenced", fenced.has_value());
  if (!fenced)
    tool_.report(
        fenced.error().code,
        "warning: the old primary may still accept writes, so keep clients away from it: " + fenced.error().text);
  return base::ok();
}

base::Status Steps::rejoin() {
  const auto& state = directory_.state();
  TRY(set_fence(state.standby(), true, times_.timeout));
  auto& old = *sites_[state.standby()];
  TRY_ASSIGN(const auto last, directory_.segment(state.standby()));
  TRY_ASSIGN(const auto maps, old.find(state.tables));
  uint64_t total = 0;
  for (const auto& map : maps) {
    const auto* entry = last ? last->segment().find(map->name) : nullptr;
    const auto path =
        directory_.path() + "/lost-" + std::to_string(state.roles.generation) + "-" + map->name + ".jsonl";
    TRY_ASSIGN(const auto records,
               export_changed(old.client(), *map, entry != nullptr ? entry->cursor : "", path, times_.timeout));
    if (records != 0)
      tool_.report(Code::diverged, "saved " + std::to_string(records) + " records that the failover lost in " + path);
    total += records;
  }
  report_.emplace_back("lost_records", total);
  return base::ok();
}

}  // namespace cantle::mirror
