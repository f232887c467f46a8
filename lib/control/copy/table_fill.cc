#include "lib/control/copy/table_fill.h"

#include <algorithm>
#include <utility>

#include "lib/client/marker.h"
#include "lib/common/io/sync_wait.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/copy/roles.h"
#include "lib/redis/presence.h"

namespace cantle::client {

constexpr base::Duration kFillSaveEvery = std::chrono::seconds(5), kFillReplySlack = std::chrono::seconds(5);

std::optional<model::RestoreMarker> restore_marker(const std::map<std::string, std::string>& options) {
  const auto found = options.find(model::kRestoringOption);
  return found == options.end() ? std::nullopt : model::parse_restore_marker(found->second);
}

TableFill::TableFill(coord::SyncSession& coord, MdClient& md, Client& client, base::Duration timeout, Report report)
    : coord_(coord), md_(md), client_(client), timeout_(timeout), report_(std::move(report)) {}

base::Result<std::vector<FillCounts>> TableFill::run(std::vector<FillSource> sources) {
  for (auto& source : sources) tables_.push_back({std::move(source)});
  TRY(inspect());
  for (const auto& table : tables_) TRY(check(table));
  if (!marks_tables_)
    report_(base::Code::invalid,
            "warning: without the operator role, other writers may not be refused and earlier versions may match "
            "again; keep clients away until the command succeeds");
  if (auto status = change_all(); !status) {
    std::string names;
    for (const auto& table : tables_)
      if (table.stage > fill::Stage::foreign && table.stage != fill::Stage::done)
        names.append(names.empty() ? "" : ", ").append(table.source.table);
    if (!names.empty())
      status.error().text += "; the copy into " + names + " is incomplete: " +
                             (marks_tables_ ? "repeat the command to resume" : "drop what was copied and start again");
    return base::fail(std::move(status).error());
  }
  std::vector<FillCounts> counts;
  for (const auto& table : tables_) {
    counts.push_back(table.counts);
    if (table.counts.expired != 0)
      report_(base::Code::not_found, "warning: " + std::to_string(table.counts.expired) +
                                         " of the records have expired and are not in table " + table.source.table +
                                         table.source.expired_advice);
  }
  return counts;
}

base::WallMs TableFill::now_ms() const {
  return started_ms_ + static_cast<uint64_t>(base::to_ms(client_.loop().now() - started_));
}

base::Status TableFill::accept(const std::string& name) {
  Table table{{.table = name}};
  TRY(refresh(table));
  const auto marker = table.observed().marker;
  if (!marker) return base::ok();
  table.source.identity = *marker;
  table.stage = fill::stage_of(table.observed());
  TRY(set_progress(table, std::max(marker->records, fill::kFilled)));
  return timelines_.open(client_, {table.map});
}

fill::Observed TableFill::Table::observed() const {
  if (!map) return {source.identity};
  return {source.identity, map->table, restore_marker(map->options), model::timeline_of(*map),
          model::starts_closed(*map)};
}

std::vector<fill::Observed> TableFill::observed() const {
  std::vector<fill::Observed> all;
  all.reserve(tables_.size());
  for (const auto& table : tables_) all.push_back(table.observed());
  return all;
}

base::Status TableFill::refresh(Table& table) {
  md_.loop().refresh_now();
  auto map = Rebalancer(coord_, md_).map(table.source.table);
  if (!map) return !table.map && map.error().code == base::Code::no_such_table ? base::ok() : base::fail(map.error());
  if (table.map && table.map->table != (*map)->table)
    return base::fail(base::Code::no_such_table, "table " + table.source.table + " was dropped and created again");
  if (!table.map) table.timeline = model::timeline_of(**map);
  table.map = std::move(*map);
  return base::ok();
}

base::Status TableFill::require_same_timeline(Table& table) {
  TRY(refresh(table));
  if (model::timeline_of(*table.map) == table.timeline) return base::ok();
  return base::fail(base::Code::conflict, "table " + table.source.table +
                                              " started a new timeline during the copy and may have lost records");
}

base::Status TableFill::inspect() {
  md_.loop().refresh_now();
  auto as_operator = require_roles(client_, {.is_operator = true}, timeout_);
  if (!as_operator && as_operator.error().code != base::Code::denied) return as_operator;
  RolesNeeded roles{.is_operator = as_operator.has_value()};
  for (const auto& table : tables_) roles.writes.push_back(table.source.table);
  TRY(require_roles(client_, roles, timeout_));
  marks_tables_ = roles.is_operator;

  for (auto& table : tables_) TRY(refresh(table));
  const auto stages = fill::stages_of(observed());
  for (size_t i = 0; i < stages.size(); i++) {
    tables_[i].stage = stages[i];
    tables_[i].resumed = stages[i] == fill::Stage::filling;
    // A writer without the operator role can still fill an existing table, but cannot close it. In an open Redis table,
    // the sweeper would delete pages that arrive before their head.
    if (!as_operator && (stages[i] != fill::Stage::unmarked ||
                         model::redis_format(tables_[i].map->options) == model::RedisFormat::paged))
      return as_operator;
  }
  TRY_ASSIGN(const auto mark, Marker(client_).take({}, timeout_));
  started_ms_ = mark.time_ms;
  started_ = client_.loop().now();
  return base::ok();
}

base::Status TableFill::check(const Table& table) {
  const auto& name = table.source.table;
  if (table.stage == fill::Stage::foreign) {
    const auto time_ms = table.observed().marker.value_or(model::RestoreMarker{}).time_ms;
    const auto at =
        " with --at @" + std::to_string(time_ms / 1000) + "." + std::to_string(1000 + time_ms % 1000).substr(1);
    return base::fail(base::Code::exists,
                      "table " + name + " holds part of another restore or undrop; drop it, or repeat that command" +
                          (time_ms != 0 ? at : ""));
  }
  if (table.stage == fill::Stage::filled && fill::rolled_back(table.observed()))
    return base::fail(base::Code::exists, "table " + name +
                                              " was opened and recovered since the copy, and may lack records; drop it "
                                              "and repeat the command, or keep it with zkctl table set " +
                                              name + " restoring --default");
  if (table.stage > fill::Stage::foreign) return base::ok();
  TRY(table.source.check());
  if (!table.map) return base::ok();
  bool closed = model::starts_closed(*table.map);
  if (marks_tables_ && table.map->replication == model::Replication::quorum) {
    TRY_ASSIGN(const auto mark, Marker(client_).take(mark_request({table.map}), timeout_));
    closed = closed || std::ranges::any_of(mark.ranges, model::is_closed, &model::MarkRange::fence);
  }
  if (!closed) return base::ok();
  return base::fail(base::Code::read_only, "table " + name + " is a standby; drop it, or pass --as NAME");
}

base::Status TableFill::change_all() {
  // Existing tables come first, because a client may still write to one.
  for (auto& table : tables_)
    if (table.map) TRY(close(table));
  for (auto& table : tables_) {
    if (table.map) continue;
    TRY(create(table));
    TRY(close(table));
  }
  for (auto& table : tables_) TRY(write(table));
  for (auto& table : tables_) TRY(require_same_timeline(table));
  return marks_tables_ ? open_all() : base::ok();
}

base::Status TableFill::create(Table& table) {
  model::ops::CreateTable settings;
  settings.name = table.source.table;
  TRY(timelines_.prepare_copy(settings, table.source.timeline));
  auto marker = table.source.identity;
  marker.records = 0;
  FillCreation creation{std::move(settings.options)};
  // As an option of CREATE_TABLE, the marker would raise the table's format permanently.
  creation.operations.emplace_back(model::ops::SetOption{model::kRestoringOption, to_string(marker)});
  TRY(table.source.create(creation));
  TRY_ASSIGN(table.map, Rebalancer(coord_, md_).map(table.source.table));
  table.timeline = model::timeline_of(*table.map);
  table.stage = fill::stage_of(table.observed());
  return table.stage == fill::Stage::foreign ? check(table) : base::ok();
}

base::Status TableFill::close(Table& table) {
  if (!marks_tables_) table.stage = fill::Stage::filling;
  if (!marks_tables_ || table.stage >= fill::Stage::filled) return base::ok();
  if (table.stage == fill::Stage::unmarked) TRY(set_progress(table, fill::kClaimed));
  TRY_ASSIGN(table.fence, timelines_.close(client_, {table.map}));
  TRY(refresh(table));
  table.stage = fill::stage_of(table.observed());
  if (table.stage < fill::Stage::claimed) {
    if (table.stage == fill::Stage::unmarked) TRY(timelines_.open(client_, {table.map}));
    return base::fail(base::Code::conflict, "another command has finished the copy into table " + table.source.table);
  }
  table.written = fill::records_written(table.observed());
  const bool claimed = table.stage == fill::Stage::claimed;
  table.timeline = model::timeline_of(*table.map);
  if (claimed) TRY(confirm_empty(table));
  if (claimed || model::timeline_of(*table.map) == model::Timeline{}) {
    TRY_ASSIGN(table.map, timelines_.start(*table.map, table.source.timeline));
    table.timeline = model::timeline_of(*table.map);
    // The new fence returns only when the leaders are on the new timeline.
    TRY_ASSIGN(table.fence, timelines_.close(client_, {table.map}));
  }
  return set_progress(table, table.written);
}

base::Status TableFill::confirm_empty(Table& table) {
  auto empty = each_key(table, [&](const std::string& key) -> base::Status {
    if (respgate::is_presence_key(key)) return base::ok();
    return base::fail(base::Code::exists, "a client wrote to table " + table.source.table +
                                              " before it was closed; stop the clients and drop it, or pass --as NAME");
  });
  if (empty || empty.error().code != base::Code::exists) return empty;
  TRY(timelines_.open(client_, {table.map}));
  TRY(set_marker(table, std::nullopt));
  return empty;
}

base::Status TableFill::write(Table& table) {
  const auto& source = table.source;
  auto& loop = client_.loop();
  BatchWriter writer(client_, source.table, *source.mapping, timeout_, table.fence, source.limits);
  const bool filled = table.stage >= fill::Stage::filled;
  const bool saves = marks_tables_ && source.resume == FillResume::skip;
  const uint64_t written = table.resumed ? table.written : 0;
  if (table.resumed && !filled) {
    report_(base::Code::exists,
            "resuming the restore of table " + source.table + " after " + std::to_string(written) + " records");
    if (source.resume == FillResume::clear && table.fence != 0) {
      TRY(each_key(table, [&](const std::string& key) {
        return writer.add({source.mapping->routing_key(key), std::nullopt});
      }));
      TRY(writer.finish());
    }
  }
  uint64_t position = 0;
  auto save_at = loop.refresh_now() + kFillSaveEvery;
  const auto write_record = [&](const RecordView& record) -> base::Status {
    // Expired records are written too, so that one wrong clock cannot lose data.
    table.counts.add(record, now_ms());
    if (filled || ++position <= written) return base::ok();
    TRY(writer.add(record));
    if (!saves || loop.now() < save_at) return base::ok();
    TRY(writer.finish());
    // After a transient failure, a resumed run only repeats more records.
    if (auto saved = set_progress(table, position); !saved && !is_transient(saved.error())) return saved;
    save_at = loop.refresh_now() + kFillSaveEvery;
    return base::ok();
  };
  TRY(source.read(write_record));
  TRY(writer.finish());
  if (filled || !source.verify) return base::ok();
  auto verified = source.verify();
  if (!verified && verified.error().code == base::Code::diverged && saves) TRY(set_progress(table, 0));
  return verified;
}

base::Status TableFill::open_all() {
  const auto token = fill::filled_token(observed());
  std::vector<MapPtr> maps;
  for (auto& table : tables_) {
    if (table.stage == fill::Stage::done) continue;
    if (table.source.incomplete) {
      TRY(set_marker(table, table.source.incomplete));
      table.stage = fill::Stage::done;
    } else {
      TRY(set_progress(table, token));
      maps.push_back(table.map);
    }
  }
  TRY(timelines_.open(client_, maps));
  for (auto& table : tables_)
    if (table.stage != fill::Stage::done) TRY(set_marker(table, std::nullopt));
  return base::ok();
}

base::Status TableFill::set_progress(Table& table, uint64_t records) {
  auto marker = table.source.identity;
  marker.records = fill::on_timeline(records, table.timeline);
  return set_marker(table, marker);
}

// A compare-and-swap on the stage, so that a slow run cannot mark a table that another one has opened.
base::Status TableFill::set_marker(Table& table, const std::optional<model::RestoreMarker>& marker) {
  model::ops::SetOption option{model::kRestoringOption, std::nullopt};
  if (marker) option.value = to_string(*marker);
  const auto attempt = [&]() -> base::Status {
    TRY(require_same_timeline(table));
    if (model::option(*table.map, model::kRestoringOption) == option.value.value_or("")) return base::ok();
    if (fill::stage_of(table.observed()) != table.stage)
      return base::fail(base::Code::conflict, "another command has taken over table " + table.source.table);
    auto committed = Rebalancer(coord_, md_).commit(table.source.table, {option}, table.map->txnid);
    if (committed) return base::ok();
    if (committed.error().code == base::Code::conflict) committed.error().code = base::Code::unavailable;
    return base::fail(committed.error());
  };
  TRY(retry_transient(md_.loop(), timeout_, attempt));
  table.stage = marker ? fill::stage_of({table.source.identity, table.map->table, marker}) : fill::Stage::done;
  return base::ok();
}

base::Status TableFill::each_key(const Table& table, const std::function<base::Status(const std::string&)>& each) {
  model::ScanRequest request;
  request.table = table.source.table;
  request.level = model::Level::majority;
  request.keys_only = true;
  do {
    TRY_ASSIGN(const auto page,
               io::sync_wait<model::ScanReply>(client_.loop(), timeout_ + kFillReplySlack,
                                               [&](const auto& done) { client_.scan(request, timeout_, done); }));
    for (const auto& record : page.records) TRY(each(record.key));
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return base::ok();
}

}  // namespace cantle::client
