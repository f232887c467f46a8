#include "cmd/partd/cluster/map_tracker.h"

#include <algorithm>

#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/common/model/timeline.h"

namespace cantle::partd {

using base::Code;
using base::Level;

namespace {

constexpr base::Duration kChangeTimeout = std::chrono::seconds(10);
constexpr base::Duration kSplitChangeTimeout = std::chrono::seconds(2);

}  // namespace

void MapTracker::read_tables() {
  if (tables_reading_) {
    tables_again_ = true;
    return;
  }
  tables_reading_ = true;
  tables_watch_.children(session_, layout_.distributions(), [this](base::Result<coord::Children> children) {
    tables_reading_ = false;
    if (children) tables_came(children->names);
    if (std::exchange(tables_again_, false)) read_tables();
  });
}

void MapTracker::tables_came(const std::vector<std::string>& names) {
  std::set<std::string> listed;
  for (const auto& name : names)
    if (const auto d = coord::parse_distribution(name)) {
      listed.insert(d->table);
      follow(d->table, d->keyspace);
    }
  // Stop polling for removed tables.
  std::erase_if(tables_,
                [&](const auto& t) { return !listed.contains(t.first) && (t.second.gone || !t.second.follower); });
  tables_known_ = true;
  events_.maybe_dropped();
  events_.listed();
}

void MapTracker::follow(const std::string& table, model::Keyspace keyspace) {
  auto& t = tables_[table];
  t.keyspace = keyspace;
  if (t.follower) return;
  client::FollowerEvents events;
  events.on_map = [this, table](std::shared_ptr<const model::Metadata> map) { map_came(table, std::move(map)); };
  events.on_gone = [this, table] {
    tables_[table].gone = true;
    events_.maybe_dropped();
  };
  events.on_alarm = [table](const base::Error& error) {
    base::log(Level::error, "map-alarm", {{"table", table}, {"error", to_string(error)}});
  };
  t.follower = std::make_unique<client::MapFollower>(md_, table, std::move(events));
}

void MapTracker::map_came(const std::string& table, std::shared_ptr<const model::Metadata> map) {
  if (auto raised = storage_.raise_format(model::server_format(*map)); !raised)
    return run_.fail(std::move(raised).error().wrap("recording the format of the data directory"));
  storage_.apply_compression_option(*map);
  const bool recreated = tables_[table].had_map && tables_[table].uuid != map->table;
  if (auto& t = tables_[table]; t.uuid != map->table) {  // dropped and made again: another table, which begins at 1
    t.uuid = map->table;
    t.observed_wanted = t.observed_done = {};
  }
  tables_[table].gone = false;
  events_.install(table, std::move(map));
  tables_[table].had_map = true;
  if (recreated) events_.maybe_dropped();
  events_.installed(table);
}

void MapTracker::hint(const std::string& table, model::TxnSeq at_least) {
  auto it = tables_.find(table);
  if (it == tables_.end()) return read_tables();
  // A recreated table counts from 1 again, so the follower must not compare `at_least` with the old map.
  if (it->second.follower) it->second.follower->hint(it->second.gone ? model::TxnSeq{} : at_least);
}

std::set<model::TableUuid> MapTracker::uuids() const {
  std::set<model::TableUuid> all;
  for (const auto& [name, table] : tables_) all.insert(table.uuid);
  return all;
}

bool MapTracker::complete() const {
  return tables_known_ &&
         std::all_of(tables_.begin(), tables_.end(), [](const auto& t) { return t.second.had_map || t.second.gone; });
}

std::set<std::string, std::less<>> MapTracker::unconfirmed_for(base::Duration age) const {
  std::set<std::string, std::less<>> names;
  for (const auto& [name, table] : tables_)
    if (table.follower && loop_.now() - table.follower->confirmed_at() > age) names.insert(name);
  return names;
}

void MapTracker::set_observed(const std::string& table, model::TxnSeq txnseq) {
  tables_[table].observed_wanted = txnseq;
  publish_observed(table);
}

// Conditional on the version read, so that a request of an older life that is still under way changes nothing (S34).
void MapTracker::publish_observed(const std::string& table) {
  auto& t = tables_[table];
  if (t.publishing || t.gone || !t.follower || t.observed_done >= t.observed_wanted) return;
  t.publishing = true;
  const auto path = layout_.observed(coord::table_directory(table), storage_.identity().server);
  const auto txnseq = t.observed_wanted;
  const auto text = coord::observed_text({.txnseq = txnseq, .incarnation = storage_.identity().incarnation});
  const auto written = [this, table, txnseq, uuid = t.uuid](const base::Error* error) {
    CRASH_POINT("partd.observed");
    auto& at = tables_[table];
    at.publishing = false;
    if (at.uuid != uuid) return publish_observed(table);
    if (error != nullptr && error->code == Code::not_found) return;  // the table is gone, and nobody waits for this
    if (error != nullptr) return observed_failed(table, to_string(*error));
    at.observed_done = txnseq;
    publish_observed(table);
  };
  session_.get(path, nullptr, [this, path, text, written](base::Result<coord::Node> node) {
    CRASH_POINT("partd.before_observed");
    if (node)
      return session_.set(path, text, node->stat.version,
                          [written](base::Result<coord::Stat> r) { written(r ? nullptr : &r.error()); });
    if (node.error().code != Code::not_found) return written(&node.error());
    session_.create(path, text, coord::CreateMode::persistent,
                    [written](base::Result<std::string> r) { written(r ? nullptr : &r.error()); });
  });
}

void MapTracker::observed_failed(const std::string& table, const std::string& why) {
  base::log(Level::info, "observed", {{"table", table}, {"error", why}});
  timers_.after(kRetryEvery, lifetime_.guard([this, table] { publish_observed(table); }));
}

void MapTracker::submit_reports(const std::string& table, std::vector<model::Operation> operations,
                                std::function<void()> done) {
  client::ChangeSpec spec;
  spec.table = table;
  spec.operations = std::move(operations);
  CRASH_POINT("partd.before_available");
  md_.change(std::move(spec), kChangeTimeout,
             [this, table, done = std::move(done)](base::Result<model::MdChangeReply> r) {
               CRASH_POINT("partd.available");
               if (!r) base::log(Level::warn, "mark-available", {{"table", table}, {"error", to_string(r.error())}});
               hint(table, r ? r->txnseq : model::TxnSeq{});
               done();
             });
}

void MapTracker::change(const std::string& table, model::Operation operation) {
  client::ChangeSpec spec;
  spec.table = table;
  spec.operations = {std::move(operation)};
  md_.change(std::move(spec), kSplitChangeTimeout, [this, table](base::Result<model::MdChangeReply> r) {
    if (!r) base::log(base::Level::info, "change", {{"table", table}, {"error", to_string(r.error())}});
    hint(table, r ? r->txnseq : model::TxnSeq{});
  });
}

}  // namespace cantle::partd
