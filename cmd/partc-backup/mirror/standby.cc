#include "cmd/partc-backup/mirror/standby.h"

#include "cmd/partc-backup/backup/logic/omission.h"
#include "cmd/partc-backup/backup/target.h"
#include "cmd/partc-backup/mirror/coverage.h"
#include "cmd/partc-backup/mirror/table_sync.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/copy/batch_writer.h"

namespace cantle::mirror {

namespace why = backup::omission;
using proto::mirror::Source;

static bool is_site_option(std::string_view name) {
  return !model::is_inherited(name, model::OptionInheritance::mirror);
}

static base::Error copy_changed(const std::string& table) {
  return {base::Code::diverged, "table " + table + " was dropped, opened or rolled back in the standby"};
}

base::Status Standby::recover() {
  auto state = directory_.state();
  TRY_ASSIGN(const auto reader, directory_.segment(state.primary()));
  if (!reader) return base::ok();
  last_ = reader->segment();
  auto names = state.tables;
  for (const auto& entry : last_.tables) names.insert(entry.name);
  TRY_ASSIGN(const auto existing, site_.find(names, options_.timeout));
  const auto promotable = coverage_of(last_).promotable;
  auto maps = existing;
  std::erase_if(maps, [&](const auto& map) { return !promotable.contains(map->name); });
  TRY_ASSIGN(const auto mark, site_.mark(maps, options_.timeout));
  std::map<std::string, Copy> copies;
  for (const auto& map : existing)
    copies[map->name] = promotable.contains(map->name) ? classify(*map, mark, last_) : Copy::partial;

  std::erase_if(maps, [&](const auto& map) { return copies[map->name] != Copy::complete; });
  std::vector<std::string> complete;
  for (const auto& map : maps) {
    targets_[map->name] = {map, partc::marked_state(mark, map->table).fence};
    complete.push_back(map->name);
  }
  TRY(hide(complete));
  for (const auto& map : maps) {
    TRY(site_.timelines(options_.timeout).close_old_map(*map));
    const auto& entry = *reader->segment().find(map->name);
    TRY(apply(entry, [&](const auto& sink) { return reader->for_each_change(entry, sink); }));
  }
  TRY(show(complete));

  auto segment = last_;
  for (auto& entry : segment.tables) {
    const auto found = copies[entry.name];
    if (!is_promotable(entry) || found == Copy::complete) continue;
    entry.base_id.clear();
    segment.omitted[entry.name] = found == Copy::opened ? why::kOpened : why::kCopying;
  }
  const auto gone = [&](const auto& name) { return copies[name] != Copy::complete && copies[name] != Copy::partial; };
  std::erase_if(segment.tables, [&](const auto& entry) { return gone(entry.name); });
  std::erase_if(state.tables, gone);
  // Segments of release 0.5 do not name the tables that were being copied.
  for (const auto& name : state.tables)
    if (segment.cluster.none() && segment.find(name) == nullptr) segment.omitted.emplace(name, why::kCopying);
  TRY(directory_.save(std::move(state)));
  return segment == last_ ? base::ok() : rewrite(std::move(segment));
}

backup::Segment Standby::resume_point() const {
  auto segment = last_;
  std::erase_if(segment.tables, [](const auto& entry) { return entry.base_id.empty() || !entry.stopped.empty(); });
  for (auto& entry : segment.tables)
    if (options_.approved.contains(entry.name)) entry.cursor.clear();
  return segment;
}

std::vector<std::string> Standby::tables() const {
  auto names = directory_.state().tables;
  std::erase_if(names, [this](const auto& name) {
    const auto* entry = last_.find(name);
    return entry != nullptr && !proto::mirror::is_loss(entry->stopped);
  });
  return {names.begin(), names.end()};
}

// Calls an empty table foreign too.
Standby::Copy Standby::classify(const model::Metadata& map, const model::Mark& mark,
                                const backup::Segment& segment) const {
  const auto marked = partc::marked_state(mark, map.table);
  if (marked.any_opened) return Copy::opened;
  if (marked.any_open) return Copy::foreign;
  const auto* entry = segment.find(map.name);
  const bool owned = directory_.state().tables.contains(map.name);
  if (entry != nullptr && entry->base_id == copy_id(map.table, marked.timeline.value) &&
      (owned || !entry->stopped.empty()))
    return Copy::complete;
  const bool replaced = entry != nullptr && !entry->base_id.empty() && !entry->base_id.starts_with(map.table.view());
  return owned && !replaced ? Copy::partial : Copy::foreign;
}

base::Result<Standby::Copy> Standby::inspect(const std::string& table) {
  TRY_ASSIGN(const auto map, site_.find(table));
  if (!map) return Copy::none;
  if (map->replication != model::Replication::quorum || map->options.contains(model::kRestoringOption))
    return Copy::foreign;
  TRY_ASSIGN(const auto mark, partc::mark_table(site_.tool(), site_.client(), map, options_.timeout));
  if (const auto found = classify(*map, mark, last_); found != Copy::foreign) return found;
  TRY_ASSIGN(const bool empty, is_empty(site_.client(), *map, options_.timeout));
  return empty ? Copy::none : Copy::foreign;
}

base::Status Standby::require_listed(const std::vector<client::MapPtr>& maps) {
  TRY_ASSIGN(const auto catalog, partc::read_catalog(site_.tool(), options_.timeout));
  for (const auto& map : maps)
    if (const auto found = catalog.find(map->name); found == catalog.end() || found->second.table_uuid != map->table)
      return base::fail(copy_changed(map->name));
  return base::ok();
}

base::Result<model::Mark> Standby::verify(const backup::Segment& segment) {
  std::vector<client::MapPtr> maps;
  for (const auto& entry : segment.tables)
    if (const auto target = targets_.find(entry.name); is_promotable(entry) && target != targets_.end())
      maps.push_back(target->second.map);
  client::Marker marker(site_.client());
  model::Mark mark;
  const auto attempt = [&]() -> base::Status {
    TRY(require_listed(maps));
    TRY_ASSIGN(mark, marker.attempt(client::mark_request(maps)));
    return base::ok();
  };
  TRY(client::retry_transient(site_.tool().loop(), options_.timeout, attempt));
  for (const auto& map : maps)
    if (classify(*map, mark, segment) != Copy::complete) return base::fail(copy_changed(map->name));
  return mark;
}

uint64_t Standby::highest_fence(const std::vector<std::string>& tables) const {
  uint64_t highest = 0;
  for (const auto& name : tables) highest = std::max(highest, targets_.at(name).fence);
  return highest;
}

base::Status Standby::hide(const std::vector<std::string>& tables) {
  const auto random = site_.tool().loop().random().u64();
  return raise_fences(tables, model::fence_between_instants(highest_fence(tables), random));
}

base::Status Standby::show(const std::vector<std::string>& tables) {
  return raise_fences(tables, model::fence_at_instant(highest_fence(tables)));
}

base::Status Standby::raise_fences(const std::vector<std::string>& tables, uint64_t fence) {
  if (tables.empty()) return base::ok();
  std::vector<client::MapPtr> maps;
  maps.reserve(tables.size());
  for (const auto& name : tables) maps.push_back(targets_.at(name).map);
  auto request = client::mark_request(maps);
  request.fence = fence;
  client::Marker marker(site_.client());
  model::Mark mark;
  bool retry = false;
  const auto attempt = [&]() -> base::Status {
    if (std::exchange(retry, true)) TRY(require_listed(maps));
    TRY_ASSIGN(mark, marker.attempt(request));
    return base::ok();
  };
  TRY(client::retry_transient(site_.tool().loop(), options_.timeout, attempt));
  for (const auto& map : maps) {
    const auto marked = partc::marked_state(mark, map->table);
    if (marked.any_open) return base::fail(copy_changed(map->name));
    if (marked.fence != fence)
      return base::fail(base::Code::unavailable, "another process has just fenced table " + map->name + "; retry");
    targets_.at(map->name).fence = fence;
  }
  return base::ok();
}

void Standby::forget_unlisted(const partc::Catalog& listed) {
  const auto gone = [&](const auto& table) { return !listed.contains(table.first) && !last_.find(table.first); };
  std::erase_if(targets_, gone);
  std::erase_if(facts_, gone);
  std::erase_if(timelines_, gone);
}

base::Result<std::string> Standby::refusal(const client::MapPtr& map, bool went_back) {
  const auto* entry = last_.find(map->name);
  proto::mirror::TableFacts facts{.push = map->replication == model::Replication::push,
                                  .approved = options_.approved.contains(map->name)};
  if (entry != nullptr)
    facts.source = entry->uuid != map->table                       ? Source::recreated
                   : went_back || entry->stopped == why::kTimeline ? Source::diverged
                                                                   : Source::same;
  if (entry != nullptr || !facts.push) {
    TRY_ASSIGN(facts.copy, inspect(map->name));
  }
  // A stopped table may have no leader.
  if (const auto reason = decide(facts).reason; !facts.push && reason != why::kTimeline && reason != why::kRecreated) {
    TRY_ASSIGN(const auto mark, partc::mark_table(primary_->tool(), primary_->client(), map, options_.timeout));
    const auto marked = partc::marked_state(mark, map->table);
    facts.fenced = marked.any_closed;
    timelines_[map->name] = marked.timeline.value;
    if (entry != nullptr && facts.source == Source::same && !continues(*entry, mark)) facts.source = Source::diverged;
  }
  const std::string reason(decide(facts).reason);
  if (facts_.insert_or_assign(map->name, facts).second && reason == why::kPush)
    site_.tool().report(base::Code::invalid,
                        "warning: push table " + map->name + " is not mirrored; use partc archive");
  return reason;
}

// Returns the table's fence. Closes an open table only if it was found empty or may be discarded.
base::Result<uint64_t> Standby::take_over(const client::MapPtr& map) {
  const auto& facts = facts_.at(map->name);
  TRY_ASSIGN(const auto mark, site_.mark({map}, options_.timeout));
  const auto marked = partc::marked_state(mark, map->table);
  if (facts.approved && (marked.any_open || !starts_closed(*map))) return site_.close({map}, options_.timeout);
  if (!marked.any_open) {
    TRY(site_.timelines(options_.timeout).close_old_map(*map));
    return marked.fence;
  }
  if (facts.copy != Copy::none || marked.any_opened)
    return base::fail(base::Code::unavailable, "table " + map->name + " has just been opened in the standby");
  // After a crash, records that a client wrote before the fence must not count as a partial copy.
  auto state = directory_.state();
  state.tables.erase(map->name);
  TRY(directory_.save(std::move(state)));
  return site_.close({map}, options_.timeout);
}

// Creates the standby's table if necessary, fences it and returns its copy_id().
base::Result<std::string> Standby::adopt(const model::Metadata& source, bool in_place) {
  TRY_ASSIGN(auto map, site_.find(source.name));
  if (!map) {
    backup::RestoreFlags flags;
    flags.replicas = options_.replicas;
    backup::Manifest definition;
    backup::describe_table(source, definition);
    definition.table.options.erase(model::kLeaderRacksOption);
    model::ops::CreateTable closed;
    closed.name = source.name;
    TRY(site_.timelines(options_.timeout).prepare_copy(closed, model::timeline_of(source)));
    TRY(backup::prepare_target(site_.tool(), source.name, definition, flags, options_.timeout,
                               {.fit_replicas = true, .options = closed.options}));
    TRY_ASSIGN(map, client::Rebalancer(site_.tool().coordination(), site_.tool().metadata()).map(source.name));
  }
  auto state = directory_.state();
  const auto drop = "; drop it in cluster " + describe(state.sites[state.standby()]);
  if (!same_kind(*map, source))
    return base::fail(base::Code::exists, "the standby's table has another keyspace or replication mode" + drop);
  if (map->options.contains(model::kRestoringOption))
    return base::fail(base::Code::exists, "the standby's table is being restored" + drop);
  TRY_ASSIGN(const auto fence, take_over(map));
  if (facts_.at(source.name).copy == Copy::none) {
    TRY_ASSIGN(const bool empty, is_empty(site_.client(), *map, options_.timeout));
    if (!empty) TRY(site_.open({map}, options_.timeout));
    if (!empty) return base::fail(base::Code::exists, "a client has just written to the standby's table" + drop);
  }
  state.tables.insert(source.name);
  state.unpromoted.erase(map->table);
  TRY(directory_.save(std::move(state)));
  // A complete copy keeps its timeline, which is part of its identity.
  if (in_place && model::timeline_of(*map) < model::timeline_of(source)) {
    TRY_ASSIGN(map, site_.timelines(options_.timeout).start(*map, model::timeline_of(source)));
  }
  targets_[source.name] = {map, fence};
  if (in_place) TRY(hide({source.name}));
  TRY_ASSIGN(const auto mark, site_.mark({map}, options_.timeout));
  return copy_id(map->table, partc::marked_state(mark, map->table).timeline.value);
}

base::Result<backup::SegmentTable> Standby::copy(const client::MapPtr& map, const backup::Tick& tick) {
  staged_.erase(map->name);
  const bool stage = decide(facts_.at(map->name)).action == proto::mirror::Action::resync;
  // The entry no longer describes a table that is overwritten in place.
  if (auto segment = last_;
      !stage && std::erase_if(segment.tables, [&](const auto& e) { return e.name == map->name; }) != 0) {
    segment.omitted[map->name] = why::kCopying;
    TRY(rewrite(std::move(segment)));
  }
  TRY_ASSIGN(auto id, adopt(*map, !stage));
  const auto compare = [&](const backup::RecordSink& sink) {
    return find_differences(primary_->client(), site_.client(), *map, sink, options_.timeout, tick);
  };
  if (stage) {
    backup::ChangeSet differences(directory_.path());
    TRY(compare(std::bind_front(&backup::ChangeSet::add, &differences)));
    TRY(differences.spill());
    staged_.emplace(map->name, std::move(differences));
  } else {
    TRY(write(map->name, compare));
  }
  return backup::SegmentTable{.base_id = std::move(id)};
}

// Replaces the stored segment, whose changes have been applied.
base::Status Standby::rewrite(backup::Segment segment) {
  for (auto& entry : segment.tables) entry.bytes = entry.crc = 0;
  backup::Cut cut{std::move(segment), {}};
  TRY(backup::write_segment(directory_.segment_path(directory_.state().primary()), cut));
  last_ = std::move(cut.segment);
  return base::ok();
}

base::Status Standby::store(backup::Cut& cut) {
  const auto followed = cut.changes.size();
  for (size_t i = 0; i < followed; i++) {
    const auto& entry = cut.segment.tables[i];
    if (auto staged = staged_.extract(entry.name)) {
      if (entry.timeline != timelines_.at(entry.name))
        return base::fail(base::Code::unavailable, "table " + entry.name + " changed its timeline during a resync");
      TRY(cut.changes[i].for_each(std::bind_front(&backup::ChangeSet::add, &staged.mapped())));
      cut.changes[i] = std::move(staged.mapped());
    }
  }
  TRY(carry_over(cut));
  TRY_ASSIGN(const auto mark, verify(cut.segment));
  std::vector<std::string> changing;
  for (size_t i = 0; i < followed; i++) {
    const auto& name = cut.segment.tables[i].name;
    const auto& target = targets_.at(name);
    if (partc::marked_state(mark, target.map->table).fence > target.fence)
      return base::fail(model::fence_error(target.fence));
    if (!cut.changes[i].empty() || !model::is_at_instant(target.fence)) changing.push_back(name);
  }
  auto state = directory_.state();
  TRY(backup::write_segment(directory_.segment_path(state.primary()), cut));
  last_ = cut.segment;
  // A later table of the same name has no claim to the standby's.
  std::erase_if(state.tables, [&](const auto& name) { return !last_.find(name) && !last_.omitted.contains(name); });
  TRY(directory_.save(std::move(state)));
  TRY(hide(changing));
  for (size_t i = 0; i < followed; i++)
    TRY(apply(last_.tables[i], std::bind_front(&backup::ChangeSet::for_each, &cut.changes[i])));
  return show(changing);
}

// Adds the entries of the last segment that the cut lacks.
base::Status Standby::carry_over(backup::Cut& cut) {
  for (auto entry : last_.tables) {
    if (cut.segment.find(entry.name) != nullptr) continue;
    TRY_ASSIGN(const auto source, source_of(entry, cut.segment));
    if (const auto omitted = cut.segment.omitted.find(entry.name);
        omitted != cut.segment.omitted.end() && (omitted->second == why::kOpened || omitted->second == why::kForeign))
      continue;
    if (entry.stopped.empty()) entry.stopped_ms = last_.time_ms;
    if (const auto reason = proto::mirror::decide({source, Copy::complete}).reason; !reason.empty())
      entry.stopped = reason;
    else if (entry.stopped.empty())
      entry.stopped = cut.segment.omitted.at(entry.name);
    cut.segment.tables.push_back(std::move(entry));
    cut.changes.emplace_back(directory_.path());
  }
  return base::ok();
}

base::Result<Source> Standby::source_of(const backup::SegmentTable& entry, const backup::Segment& next) {
  if (const auto omitted = next.omitted.find(entry.name); omitted != next.omitted.end())
    return omitted->second == why::kUnselected  ? Source::unselected
           : omitted->second == why::kRecreated ? Source::recreated
           : omitted->second == why::kTimeline  ? Source::diverged
                                                : Source::same;
  if (entry.stopped == why::kDropped) return Source::dropped;
  TRY_ASSIGN(const bool dropped, partc::was_dropped(primary_->tool(), entry.uuid));
  return dropped ? Source::dropped : Source::vanished;
}

base::Status Standby::problem() const {
  const auto coverage = coverage_of(last_);
  const auto& standby = directory_.state().sites[directory_.state().standby()];
  for (const auto& [table, stop] : coverage.stopped)
    TRY(needs_decision(table, stop.reason, standby, directory_.path()));
  for (const auto& [table, reason] : coverage.not_mirrored)
    TRY(needs_decision(table, reason, standby, directory_.path()));
  for (const auto& [table, reason] : coverage.not_mirrored)
    if (reason == why::kCopying)
      return base::fail(base::Code::unavailable, "table " + table + " cannot be promoted until it is copied");
  return base::ok();
}

base::Status Standby::write(const std::string& table, const Changes& changes) {
  const auto& target = targets_.at(table);
  client::BatchWriter writer(site_.client(), table, model::key_mapping(*target.map), options_.timeout, target.fence);
  TRY(changes(std::bind_front(&client::BatchWriter::add, &writer)));
  return writer.finish();
}

static bool has_pages(const std::map<std::string, std::string>& options) {
  return model::redis_format(options) == model::RedisFormat::paged;
}

base::Status Standby::apply(const backup::SegmentTable& entry, const Changes& changes) {
  // The standby needs its redis_format before records of that format arrive.
  auto applied = has_pages(entry.options) && !model::has_redis_field_ttls(targets_.at(entry.name).map->options)
                     ? copy_options(entry)
                     : base::ok();
  if (applied) applied = write(entry.name, changes);
  if (applied) applied = copy_options(entry);
  // A table that was opened or dropped meanwhile explains the refusal, and must not end the mirror of the others.
  if (!applied && !client::is_transient(applied.error())) TRY(verify(last_));
  return applied;
}

static std::vector<model::Operation> option_changes(const model::Metadata& map,
                                                    std::map<std::string, std::string> wanted) {
  // Format 4 cannot be unset, and it also reads the data of the earlier ones.
  if (has_pages(map.options) || has_pages(wanted)) wanted[model::kRedisFormatOption] = model::kRedisPagedValue;
  std::vector<model::Operation> operations;
  for (const auto& [name, value] : wanted)
    if (!is_site_option(name) && model::option(map, name) != value)
      operations.emplace_back(model::ops::SetOption{name, value});
  for (const auto& [name, value] : map.options)
    if (!is_site_option(name) && !wanted.contains(name))
      operations.emplace_back(model::ops::SetOption{name, std::nullopt});
  return operations;
}

base::Status Standby::copy_options(const backup::SegmentTable& entry) {
  if (last_.cluster.none()) return base::ok();  // release 0.5 did not always store the options
  auto& map = targets_.at(entry.name).map;
  auto operations = option_changes(*map, entry.options);
  if (operations.empty()) return base::ok();
  client::Rebalancer cluster(site_.tool().coordination(), site_.tool().metadata());
  TRY(cluster.commit(entry.name, std::move(operations)));
  TRY_ASSIGN(map, cluster.map(entry.name));
  return base::ok();
}

}  // namespace cantle::mirror
