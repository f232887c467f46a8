#include "cmd/partc-backup/mirror/steps.h"

#include <algorithm>

#include "cmd/partc-backup/backup/logic/omission.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/mirror/coverage.h"
#include "cmd/partc-backup/mirror/table_sync.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/copy/redis_table.h"

namespace cantle::mirror {

using base::Code;
using proto::mirror::Command;
using proto::mirror::Phase;
using proto::mirror::Step;

constexpr base::Duration kIsolateEvery = std::chrono::seconds(1);
constexpr base::Duration kWaitPoll = std::chrono::milliseconds(100);

namespace {

bool is_fenced_in(ClusterSite& site, const client::MapPtr& map) {
  if (model::starts_closed(*map)) return true;
  const auto mark = site.mark({map}, kIsolateEvery);
  return mark && partc::marked_state(*mark, map->table).any_closed;
}

// Adds the other tables of the next primary, so that a failover names them even if no later instant was stored.
base::Status add_omitted_tables(ClusterSite& site, const State& state, base::Duration timeout,
                                backup::Segment& segment) {
  namespace why = backup::omission;
  TRY_ASSIGN(const auto catalog, partc::read_catalog(site.tool(), timeout));
  for (const auto& [name, config] : catalog) {
    if (segment.find(name) != nullptr) continue;
    auto& reason = segment.omitted[name] = why::kCopying;
    if (!state.selected.empty() && !state.selected.contains(name)) {
      reason = why::kUnselected;
    } else if (config.replication != model::Replication::quorum) {
      reason = why::kPush;
    } else if (config.options.contains(model::kRestoringOption)) {
      reason = why::kRestoring;
    } else if (!state.unpromoted.contains(config.table_uuid)) {
      TRY_ASSIGN(const auto map, site.find(name));
      if (map && is_fenced_in(site, map)) reason = why::kStandby;
    }
  }
  return base::ok();
}

}  // namespace

base::Status Steps::run(Command command) {
  TRY_ASSIGN(const auto steps, plan(command));
  if (steps.empty() && flags_.to.empty())
    tool_.report(Code::conflict, "warning: an earlier command has already changed the roles");
  if (command == Command::resync) approved_ = {flags_.tables.begin(), flags_.tables.end()};
  bool checked = command == Command::resync;
  for (const auto step : steps) {
    if ((step == Step::catch_up || step == Step::rejoin) && !std::exchange(checked, true)) TRY(check(step));
    auto status = perform(step);
    if (status) continue;
    // The state is read again, because a failed write may still have changed the roles.
    if (fencing_ && directory_.load() && directory_.state().roles.phase == Phase::switching)
      status.error().text += perform(Step::open) ? "; the primary accepts writes again"
                                                 : "; the primary may refuse writes until the command is repeated";
    return status;
  }
  auto state = directory_.state();
  if (command == Command::failback || command == Command::rejoin)
    report_.emplace_back("lost_records", state.lost_records);
  if (command == Command::switchover || command == Command::failback) {
    TRY_ASSIGN(const auto last, directory_.segment(state.standby()));
    if (last) report_uncovered(tool_, last->segment());
  }
  state.roles = after(state.roles, command);
  return directory_.save(std::move(state));
}

base::Result<std::vector<Step>> Steps::plan(Command command) const {
  const auto& state = directory_.state();
  if (flags_.to.empty())
    return proto::mirror::plan(command, expire_repeat(state.roles, state.switched_ms, tool_.loop().wall_ms()));
  const auto is_target = [&](size_t i) {
    return flags_.to == state.sites[i].coord || flags_.to == describe(state.sites[i]);
  };
  if (is_target(0) == is_target(1))
    return base::fail(Code::usage, "--to must name one cluster of this mirror: '" + describe(state.sites[0]) +
                                       "' or '" + describe(state.sites[1]) + "'");
  return plan_switchover(state.roles.phase, is_target(state.primary()));
}

base::Status Steps::perform(Step step) {
  switch (step) {
    case Step::follow:
    case Step::catch_up:
      TRY(start_following());
      return step == Step::catch_up || flags_.once ? follower_->catch_up() : follower_->run();
    case Step::wait: return wait();
    case Step::announce: TRY(require_complete()); break;
    case Step::hand_over: TRY(hand_over()); break;
    case Step::drain: return drain();
    case Step::promote: TRY(promote()); break;
    case Step::open: TRY(open()); break;
    case Step::isolate: return isolate();
    case Step::rejoin: TRY(rejoin()); break;
  }
  auto next = directory_.state();
  if (step == Step::announce || step == Step::promote) next.tables = coverage_of(standby_->last()).promotable;
  if (step == Step::promote) next.old_primary_fenced = fenced_;
  next.roles = after(next.roles, step);
  if (next.roles.unreported) next.switched_ms = tool_.loop().wall_ms();
  return directory_.save(std::move(next));
}

base::Result<ClusterSite*> Steps::site(size_t index) {
  if (!sites_[index]) {
    TRY_ASSIGN(sites_[index], ClusterSite::connect(tool_, directory_.state().sites[index]));
  }
  return sites_[index].get();
}

base::Status Steps::finish_job(const base::Status& result) {
  if (standby_) job_.set_standby(sites_[directory_.state().standby()]->tool(), standby_->tables());
  job_.set_problem(result ? "" : result.error().text);
  auto status = result;
  for (const auto& connected : sites_)
    if (auto reported = connected ? job_.finish(connected->tool(), result) : result; status) status = reported;
  return status;
}

// The preconditions of a switchover or failback. It changes nothing.
base::Status Steps::check(Step first) {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* primary, site(state.primary()));
  TRY_ASSIGN(auto* standby, site(state.standby()));
  TRY_ASSIGN(const auto catalog, partc::read_catalog(primary->tool(), times_.timeout));
  std::set<std::string> tables;
  for (const auto& [name, config] : catalog) {
    if (config.replication != model::Replication::quorum || (!state.selected.empty() && !state.selected.contains(name)))
      continue;
    if (config.options.contains(model::kRestoringOption) && !flags_.no_switch)
      return base::fail(Code::conflict, "table " + name + " is being restored in the primary; finish that, or drop it");
    tables.insert(name);
  }
  for (auto* cluster : {primary, standby}) TRY(cluster->require_roles(tables, times_.timeout));
  if (first != Step::rejoin) return base::ok();
  Standby old(*standby, directory_, {.timeout = times_.timeout});
  old.set_primary(*primary);
  TRY_ASSIGN(const auto maps, primary->find(tables, times_.timeout));
  for (const auto& map : maps) {
    TRY_ASSIGN(const auto target, standby->find(map->name));
    TRY_ASSIGN(const auto reason, state.tables.contains(map->name) ? std::string() : old.refusal(map, false));
    if (reason.empty() ? target && !same_kind(*target, *map) : proto::mirror::is_loss(reason))
      return base::fail(Code::exists, "the old primary has another table named " + map->name +
                                          "; back it up, drop it in cluster " + describe(state.sites[state.standby()]) +
                                          " and repeat the failback");
  }
  return base::ok();
}

base::Status Steps::start_following() {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* standby, site(state.standby()));
  standby_.emplace(*standby, directory_, Standby::Options{flags_.replicas, times_.timeout, approved_});
  auto recovered = standby_->recover();
  if (!recovered && recovered.error().code == Code::corrupt)
    recovered.error().text += "; remove it to copy the tables again";
  TRY(recovered);
  TRY(directory_.poll());
  TRY_ASSIGN(auto* primary, site(state.primary()));
  standby_->set_primary(*primary);
  for (const auto& table : approved_) {
    TRY_ASSIGN(const auto found, primary->find({table}, times_.timeout));
    if (found.empty() || (!state.selected.empty() && !state.selected.contains(table)))
      return base::fail(Code::no_such_table, "the primary has no complete quorum table " + table +
                                                 " in this mirror; see partc mirror status");
  }
  const auto poll = [this, primary, standby]() -> base::Status {
    job_.set_standby(standby->tool(), standby_->tables());
    job_.report_if_due({&primary->tool(), &standby->tool()});
    TRY(job_.check());
    if (give_up_at_ && tool_.loop().refresh_now() >= *give_up_at_)
      return base::fail(Code::unavailable, "catching up takes longer than --timeout");
    return directory_.poll();
  };
  follower_.emplace(primary->tool(), primary->client(), *standby_, job_,
                    backup::Follower::Options{{state.selected.begin(), state.selected.end()},
                                              times_.interval,
                                              times_.timeout,
                                              directory_.path(),
                                              true,
                                              poll});
  return follower_->resume(standby_->resume_point());
}

// After a failover: fences the old primary whenever it accepts writes, and tells both clusters.
base::Status Steps::wait() {
  auto& loop = tool_.loop();
  const auto& state = directory_.state();
  for (std::string printed;;) {
    const bool answers = fence_old_primary(kIsolateTimeout).has_value();
    const auto text = "the mirror is stopped after a failover, and the old primary " +
                      describe(state.sites[state.standby()]) +
                      (state.old_primary_fenced ? " is fenced" : " may still accept writes") +
                      "; run partc mirror failback " + directory_.path();
    if (!flags_.job.name.empty() && site(state.primary())) job_.set_standby(sites_[state.primary()]->tool(), {});
    if (flags_.once) return base::fail(Code::conflict, text);
    if (std::exchange(printed, text) != text) tool_.report(Code::conflict, text);
    TRY(directory_.poll());
    (void)finish_job(base::fail(Code::conflict, text));
    if (!answers) sites_[state.standby()].reset();
    const auto until = loop.refresh_now() + (answers ? kIsolateTimeout : kIsolateEvery);
    for (; loop.refresh_now() < until; loop.run_for(kWaitPoll, [] { return false; })) TRY(directory_.poll());
  }
}

// Fails unless the last instant has every table that can be mirrored.
base::Status Steps::require_complete() {
  const auto coverage = coverage_of(standby_->last());
  auto behind = coverage.not_mirrored;
  for (const auto& [table, stop] : coverage.stopped) behind[table] = stop.reason;
  for (const auto& [table, reason] : behind)
    if (proto::mirror::is_loss(reason))
      return base::fail(Code::conflict, "table " + table + " is not current in the standby: " + explain(reason));
  if (coverage.promotable.empty()) return base::fail(Code::not_found, "the primary has no quorum table to switch over");
  return base::ok();
}

base::Status Steps::hand_over() {
  const auto tables = directory_.state().tables;
  fencing_ = true;
  TRY(sites_[directory_.state().primary()]->close(follower_->tables(), times_.timeout));
  TRY(follower_->store_instant());
  TRY(require_complete());
  if (coverage_of(standby_->last()).promotable != tables)
    return base::fail(Code::unavailable, "a table was dropped meanwhile; retry");
  return write_reverse(true);
}

base::Status Steps::promote() {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* standby, site(state.standby()));
  TRY(standby->require_roles(state.tables, times_.timeout));
  TRY(standby_.emplace(*standby, directory_, Standby::Options{.timeout = times_.timeout}).recover());
  if (coverage_of(standby_->last()).promotable.empty())
    return base::fail(Code::conflict, "the standby has no complete table; partc mirror open accepts partial copies");
  return write_reverse(false);
}

// Writes the first segment of the other direction, with the timelines that open() will start. If the old primary's
// tables are `complete`, they continue from it without a copy.
base::Status Steps::write_reverse(bool complete) {
  const auto& state = directory_.state();
  auto& standby = *sites_[state.standby()];
  TRY_ASSIGN(const auto maps, standby.find(coverage_of(standby_->last()).promotable, times_.timeout));
  TRY_ASSIGN(const auto mark, standby_->verify(standby_->last()));
  backup::Cut reverse{{.number = 1, .time_ms = mark.time_ms, .cluster = standby.uuid()}, {}};
  for (const auto& map : maps) {
    const auto& source = *standby_->last().find(map->name);
    auto cursor = proto::marks::cursor_at(mark, map->table);
    cursor.timeline = model::next_timeline(std::max(cursor.timeline, model::Timeline{source.timeline}), mark.time_ms,
                                           tool_.loop().random().u64());
    reverse.segment.tables.push_back({.name = map->name,
                                      .uuid = map->table,
                                      .options = source.options,
                                      .base_id = complete ? copy_id(source.uuid, source.timeline) : "",
                                      .cursor = proto::watch::format_cursor(cursor),
                                      .timeline = cursor.timeline.value});
  }
  if (complete) TRY(add_omitted_tables(standby, state, times_.timeout, reverse.segment));
  return backup::write_segment(directory_.segment_path(state.standby()), reverse);
}

base::Status Steps::open() {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* primary, site(state.primary()));
  TRY_ASSIGN(auto maps, primary->find(state.tables, times_.timeout));
  if (state.roles.phase == Phase::switching) {
    auto opened = primary->open(maps, times_.timeout);
    if (opened || opened.error().code != Code::denied) return opened;
    // A switchover that was not allowed to fence has nothing to undo.
    TRY_ASSIGN(const auto mark, primary->mark(maps, times_.timeout));
    return std::ranges::any_of(mark.ranges, model::is_closed, &model::MarkRange::fence) ? opened : base::ok();
  }
  TRY_ASSIGN(const auto reverse, directory_.segment(state.primary()));
  for (auto& map : maps) {
    const auto* entry = reverse ? reverse->segment().find(map->name) : nullptr;
    if (entry == nullptr || entry->uuid != map->table || entry->timeline == 0) continue;
    TRY_ASSIGN(map, primary->timelines(times_.timeout).start_at(*map, model::Timeline{entry->timeline}));
  }
  TRY(primary->open(maps, times_.timeout));
  return open_unpromoted(*primary);
}

base::Status Steps::open_unpromoted(ClusterSite& primary) {
  auto state = directory_.state();
  if (state.unpromoted.empty()) return base::ok();
  TRY_ASSIGN(const auto catalog, partc::read_catalog(primary.tool(), times_.timeout));
  std::set<std::string> names;
  for (const auto& [name, config] : catalog) {
    if (state.unpromoted.erase(config.table_uuid) == 0) continue;
    names.insert(name);
    tool_.report(Code::conflict,
                 "warning: reopening table " + name + ", which may hold parts of transactions that the failover lost");
  }
  TRY_ASSIGN(const auto maps, primary.find(names, times_.timeout));
  TRY(primary.open(maps, times_.timeout));
  return directory_.save(std::move(state));
}

// The promoted tables, and those that the mirror should have covered. Records and reports the latter.
base::Result<std::vector<client::MapPtr>> Steps::tables_to_fence(ClusterSite& old, base::Duration timeout) {
  auto state = directory_.state();
  TRY_ASSIGN(const auto catalog, partc::read_catalog(old.tool(), timeout));
  auto names = state.tables;
  for (const auto& [name, config] : catalog)
    if (state.selected.empty() || state.selected.contains(name)) names.insert(name);
  TRY_ASSIGN(const auto found, old.find(names, timeout));
  TRY_ASSIGN(const auto last, directory_.segment(state.standby()));
  auto reasons = last ? last->segment().omitted : std::map<std::string, std::string>();
  const auto earlier = std::exchange(state.unpromoted, {});
  std::vector<client::MapPtr> maps;
  for (const auto& map : found) {
    if (!state.tables.contains(map->name)) {
      if (!earlier.contains(map->table)) {
        if (reasons[map->name] == backup::omission::kStandby || is_fenced_in(old, map)) continue;  // another mirror's
        state.old_primary_fenced = false;
      }
      state.unpromoted.insert(map->table);
      if (named_.insert(map->table).second)
        tool_.report(Code::conflict,
                     "warning: table " + map->name +
                         " of the old primary was not promoted; fencing it until that cluster is the primary again");
    }
    maps.push_back(map);
  }
  TRY(directory_.save(std::move(state)));
  return maps;
}

base::Status Steps::fence_old_primary(base::Duration timeout) {
  TRY_ASSIGN(auto* old, site(directory_.state().standby()));
  TRY_ASSIGN(const auto maps, tables_to_fence(*old, timeout));
  auto state = directory_.state();
  // A mark needs every leader, whereas closing a map needs none.
  if (state.old_primary_fenced &&
      std::ranges::all_of(maps, [](const auto& map) { return model::starts_closed(*map); })) {
    TRY_ASSIGN(const auto mark, old->mark(maps, timeout));
    if (std::ranges::all_of(mark.ranges, model::is_closed, &model::MarkRange::fence)) return base::ok();
  }
  const auto closed = old->close(maps, timeout);
  state.old_primary_fenced = closed.has_value();
  TRY(directory_.save(std::move(state)));
  return closed ? base::ok() : base::fail(closed.error());
}

base::Status Steps::isolate() {
  TRY_ASSIGN(const auto last, directory_.segment(directory_.state().standby()));
  if (last) {
    partial_ = report_uncovered(tool_, last->segment());
    const auto instant_ms = coverage_of(last->segment()).oldest_ms;
    const auto mark = site(directory_.state().primary()).and_then([](ClusterSite* promoted) {
      return promoted->mark({}, kIsolateTimeout);
    });
    const auto now_ms = mark ? mark->time_ms : tool_.loop().wall_ms();
    report_.emplace_back("writes_lost_after", backup::instant_text(instant_ms));
    report_.emplace_back("loss_window_ms", drained_ ? 0 : std::max(now_ms, instant_ms) - instant_ms);
  }
  if (const auto fenced = fence_old_primary(kIsolateTimeout); !fenced && !directory_.state().old_primary_fenced)
    tool_.report(fenced.error().code,
                 "warning: the old primary may accept writes until partc mirror run can fence it, so keep clients away "
                 "from it: " +
                     fenced.error().text);
  return base::ok();
}

base::Status Steps::rejoin() {
  TRY(fence_old_primary(times_.timeout));
  auto state = directory_.state();
  TRY_ASSIGN(auto* old, site(state.standby()));
  TRY_ASSIGN(const auto last, directory_.segment(state.standby()));
  TRY_ASSIGN(const auto maps, old->find(state.tables, times_.timeout));
  TRY(old->close(maps, times_.timeout));
  TRY_ASSIGN(const auto mark, old->mark(maps, times_.timeout));
  state.lost_records = 0;
  for (const auto& map : maps) {
    const auto* entry = last ? last->segment().find(map->name) : nullptr;
    // In another history, any record may be one that the new primary lacks.
    const bool known = entry != nullptr && entry->stopped != backup::omission::kTimeline && continues(*entry, mark);
    const auto path =
        directory_.path() + "/lost-" + std::to_string(state.roles.generation) + "-" + map->name + ".jsonl";
    TRY_ASSIGN(const auto records,
               export_changed(old->client(), *map, known ? entry->cursor : "", path, times_.timeout));
    if (records != 0)
      tool_.report(Code::diverged, "saved " + std::to_string(records) + " records that the failover lost in " + path);
    state.lost_records += records;
    if (known && client::has_redis_pages(*map)) TRY(save_lost_deletes(*old, *map));
  }
  return directory_.save(std::move(state));
}

base::Status Steps::save_lost_deletes(ClusterSite& old, const model::Metadata& map) {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* primary, site(state.primary()));
  TRY_ASSIGN(const auto reverse, directory_.segment(state.primary()));
  TRY_ASSIGN(const auto promoted, primary->find(map.name));
  const auto* entry = reverse ? reverse->segment().find(map.name) : nullptr;
  if (entry == nullptr || !promoted || entry->uuid != promoted->table) return base::ok();
  const auto path = directory_.path() + "/deleted-" + std::to_string(state.roles.generation) + "-" + map.name + ".txt";
  TRY_ASSIGN(const auto keys,
             export_deleted(old.client(), primary->client(), map, entry->cursor, path, times_.timeout));
  if (keys != 0)
    tool_.report(Code::diverged,
                 "listed " + std::to_string(keys) + " Redis keys whose deletion the failover lost in " + path);
  return base::ok();
}

}  // namespace cantle::mirror
