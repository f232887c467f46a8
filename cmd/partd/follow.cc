// What the coordination service and the metadata servers tell: who lives, which tables there are, their maps.
#include <algorithm>

#include "cmd/partd/service.h"
#include "lib/base/log.h"
#include "lib/base/testing.h"
#include "lib/wire/codec.h"

namespace cantle::partd {

using base::Code;
using base::Level;

namespace {
constexpr base::Duration kChangeTimeout = std::chrono::seconds(10);
constexpr base::Duration kMapTimeout = std::chrono::seconds(5);
constexpr base::Duration kSplitReadTimeout = std::chrono::seconds(1);
constexpr base::Duration kPositionsStale = std::chrono::seconds(5);
constexpr size_t kSystemWritesMax = 128;  // in flight; the coordination service syncs them together
}  // namespace

// --- who lives ----------------------------------------------------------------------------------------------

// A watch is a hint: after each, and on the slow timer, everything is read again (S33).
void Service::read_live() {
  if (live_reading_) {
    live_again_ = true;
    return;
  }
  live_reading_ = true;
  live_watch_.children(*session_, layout_.active(), [this](base::Result<coord::Children> children) {
    if (!children) {
      live_reading_ = false;
      return;
    }
    servers_->refresh([this] { live_came(); });
  });
}

void Service::live_came() {
  live_reading_ = false;
  std::map<model::ServerId, model::Incarnation> live;
  for (const auto& entry : servers_->all())
    if (entry.live && entry.active.role == coord::Role::partd) live[entry.id] = entry.active.incarnation;
  if (session_->connected()) {
    live_known_ = true;
    // Who came back is waited for: the pusher hears of it now, and not when it asks the next time.
    const bool news = std::exchange(live_told_, live) != live;
    input(push::LiveRead{std::move(live)});
    if (news) notify_pusher("wake", {});
  }
  links_->refresh();
  read_numbers();
  if (std::exchange(live_again_, false))
    timers_.after(client::kServersRefreshMin, [this, alive = alive_] {
      if (*alive) read_live();
    });
}

// A data directory's number never changes: it is read once, and again when another directory has taken the name.
void Service::read_numbers() {
  for (const auto& entry : servers_->all()) {
    const auto known = numbers_.find(entry.id);
    if (entry.active.role != coord::Role::partd ||
        (known != numbers_.end() && known->second.instance == entry.active.instance) ||
        !asking_number_.insert(entry.id).second)
      continue;
    session_->get(layout_.info(entry.id), nullptr,
                  [this, id = entry.id, instance = entry.active.instance](base::Result<coord::Node> node) {
                    asking_number_.erase(id);
                    if (!node) return;
                    if (const auto info = coord::parse_info(node->value); info && info->number.value != 0)
                      numbers_[id] = {instance, info->number};
                  });
  }
}

// --- a name that another directory had ----------------------------------------------------------------------

// A new data directory under a known name: if METADATA gives that name anything to hold, it is lost here, and this
// server must not even register (S6).
void Service::check_name(std::function<void(base::Status)> answer) {
  session_->children(layout_.distributions(), nullptr,
                     [this, answer = std::move(answer)](base::Result<coord::Children> children) {
                       if (!children) return answer(base::fail(children.error()));
                       std::vector<std::string> tables;
                       for (const auto& name : children->names)
                         if (const auto d = coord::parse_distribution(name)) tables.push_back(d->table);
                       check_tables(std::move(tables), answer);
                     });
}

namespace {

bool holds(const std::vector<model::Assignment>& assignments, const model::ServerId& server) {
  return std::any_of(assignments.begin(), assignments.end(), [&](const auto& a) { return a.server == server; });
}
bool holds(const model::Partition& p, const model::ServerId& server) {
  return holds(p.assignments, server) ||
         (p.split && (holds(p.split->low.assignments, server) || holds(p.split->high.assignments, server)));
}

}  // namespace

void Service::check_tables(std::vector<std::string> tables, std::function<void(base::Status)> answer) {
  if (tables.empty()) return answer(base::ok());
  const auto table = tables.back();
  tables.pop_back();
  md_->get(
      table, {}, kMapTimeout, [this, table, tables, answer](base::Result<std::shared_ptr<const model::Metadata>> map) {
        if (!map && map.error().code != Code::no_such_table) return answer(base::fail(map.error()));
        if (map && !(*map)->dropped)
          for (const auto& p : (*map)->partitions)
            if (holds(p, self_))
              return answer(base::fail(Code::identity, "the partition map of table " + table + " says that server " +
                                                           self_.name + " holds partition " + to_string(p.id) +
                                                           ", but this data directory is new. Restore the old "
                                                           "directory or, if it is lost, run zkctl node replace " +
                                                           self_.name + " NEW"));
        check_tables(tables, answer);
      });
}

// --- which tables ---------------------------------------------------------------------------------------------

void Service::read_tables() {
  if (tables_reading_) {
    tables_again_ = true;
    return;
  }
  tables_reading_ = true;
  tables_watch_.children(*session_, layout_.distributions(), [this](base::Result<coord::Children> children) {
    tables_reading_ = false;
    if (children) tables_came(children->names);
    if (std::exchange(tables_again_, false)) read_tables();
  });
}

void Service::tables_came(const std::vector<std::string>& names) {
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
  ask_about_dropped();
  for (auto it = parked_.begin(); it != parked_.end();) {
    const auto table = (it++)->first;
    if (!tables_.contains(table)) refuse_unknown(table);
  }
}

void Service::follow(const std::string& table, model::Keyspace keyspace) {
  auto& t = tables_[table];
  t.keyspace = keyspace;
  if (t.follower) return;
  client::FollowerEvents events;
  events.on_map = [this, table](std::shared_ptr<const model::Metadata> map) { map_came(table, std::move(map)); };
  events.on_gone = [this, table] {
    tables_[table].gone = true;
    ask_about_dropped();
  };
  events.on_alarm = [table](const base::Error& error) {
    base::log(Level::error, "map-alarm", {{"table", table}, {"error", to_string(error)}});
  };
  t.follower = std::make_unique<client::MapFollower>(*md_, table, std::move(events));
}

void Service::map_came(const std::string& table, std::shared_ptr<const model::Metadata> map) {
  if (auto raised = dir_->raise_format(map->format); !raised)
    return fail(std::move(raised).error().wrap("recording the format of the data directory"));
  const bool recreated = tables_[table].had_map && tables_[table].uuid != map->table;
  if (auto& t = tables_[table]; t.uuid != map->table) {  // dropped and made again: another table, which begins at 1
    t.uuid = map->table;
    t.observed_wanted = t.observed_done = {};
  }
  tables_[table].gone = false;
  if (map->replication == model::Replication::push)
    input(push::MapRead{table, std::move(map)});
  else
    quorum_->map_came(table, std::move(map));
  tables_[table].had_map = true;
  if (recreated) ask_about_dropped();
  links_->want(partners());
  unpark(table);
}

void Service::read_map(const std::string& table,
                       std::function<void(base::Result<std::shared_ptr<const model::Metadata>>)> done) {
  md_->config(table, kSplitReadTimeout, [this, table, done = std::move(done)](base::Result<model::TableConfig> config) {
    if (!config) return done(base::fail(std::move(config).error()));
    auto map = installed(table);
    if (map && map->table == config->table_uuid && map->txnseq >= config->metadata_txnseq) return done(std::move(map));
    hint(table, config->metadata_txnseq);
    md_->get(table, config->metadata_txnseq, kSplitReadTimeout, done);
  });
}

void Service::hint(const std::string& table, model::TxnSeq at_least) {
  auto it = tables_.find(table);
  if (it == tables_.end()) return read_tables();
  // A recreated table counts from 1 again, so the follower must not compare `at_least` with the old map.
  if (it->second.follower) it->second.follower->hint(it->second.gone ? model::TxnSeq{} : at_least);
}

// Copies of tables that nobody knows any more: were they dropped while this server was away?
void Service::ask_about_dropped() {
  std::set<model::TableUuid> unknown;
  std::set<model::TableUuid> known;
  const auto classify = [&](const std::string& name, const model::TableUuid& uuid) {
    const auto t = tables_.find(name);
    (t != tables_.end() && !t->second.gone && t->second.uuid == uuid ? known : unknown).insert(uuid);
  };
  for (const auto& name : machine_->tables()) classify(name, machine_->installed(name)->table);
  for (const auto& name : quorum_->tables().tables()) classify(name, quorum_->tables().installed(name)->table);
  for (const auto& uuid : machine_->held_tables())
    if (!known.contains(uuid)) unknown.insert(uuid);
  for (const auto& uuid : quorum_->tables().uuids())
    if (!known.contains(uuid)) unknown.insert(uuid);
  for (const auto& uuid : unknown)
    session_->get(layout_.dropped(uuid), nullptr, [this, uuid](base::Result<coord::Node> node) {
      if (!node) return;
      input(push::TableDropped{uuid});
      quorum_->table_dropped(uuid);
    });
}

// --- what this server publishes ---------------------------------------------------------------------------------

void Service::perform(push::FetchMap& e) { hint(e.table, e.at_least); }

void Service::perform(push::Index& e) {
  engine_->drain([this, alive = alive_, table = e.table, txnseq = e.txnseq](const base::Status& s) {
    if (*alive && s) input(push::Indexed{table, txnseq});
  });
}

void Service::perform(push::PublishObserved& e) { set_observed(e.table, e.txnseq); }

void Service::set_observed(const std::string& table, model::TxnSeq txnseq) {
  const auto map = installed(table);
  if (!map || txnseq > map->txnseq) return;  // a late report about a dropped table with the same name
  tables_[table].observed_wanted = txnseq;
  publish_observed(table);
}

// Conditional on the version read, so that a request of an older life that is still under way changes nothing (S34).
void Service::publish_observed(const std::string& table) {
  auto& t = tables_[table];
  if (t.publishing || t.gone || !t.follower || t.observed_done >= t.observed_wanted) return;
  t.publishing = true;
  const auto path = layout_.observed(coord::table_directory(table), self_);
  const auto txnseq = t.observed_wanted;
  const auto text = coord::observed_text({.txnseq = txnseq, .incarnation = dir_->identity().incarnation});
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
  session_->get(path, nullptr, [this, path, text, written](base::Result<coord::Node> node) {
    CRASH_POINT("partd.before_observed");
    if (node)
      return session_->set(path, text, node->stat.version,
                           [written](base::Result<coord::Stat> r) { written(r ? nullptr : &r.error()); });
    if (node.error().code != Code::not_found) return written(&node.error());
    session_->create(path, text, coord::CreateMode::persistent,
                     [written](base::Result<std::string> r) { written(r ? nullptr : &r.error()); });
  });
}

void Service::observed_failed(const std::string& table, const std::string& why) {
  base::log(Level::info, "observed", {{"table", table}, {"error", why}});
  timers_.after(kRetryEvery, [this, table, alive = alive_] {
    if (*alive) publish_observed(table);
  });
}

void Service::perform(push::MapShown& e) {
  positions_stale_at_ = {};
  notify_pusher("map.changed", wire::encode(model::MapChanged{e.table, e.txnseq}));
  publish_systems();
}

void Service::perform(push::MarkAvailable& e) {
  base::log(Level::info, "filled",
            {{"table", e.table}, {"partition", to_string(e.partition)}, {"assignment", to_string(e.assignment)}});
  reports_.add(e.table, e.assignment, model::ops::MarkAvailable{e.assignment, self_}, e.more);
}

void Service::perform(push::FinishRemoval& e) {
  reports_.add(e.table, e.assignment, model::ops::FinalizeMove{e.partition, e.attempt}, false);
}

void Service::submit_reports(const std::string& table, std::vector<model::Operation> operations,
                             std::function<void()> done) {
  client::ChangeSpec spec;
  spec.table = table;
  spec.operations = std::move(operations);
  CRASH_POINT("partd.before_available");
  md_->change(std::move(spec), kChangeTimeout,
              [this, table, done = std::move(done)](base::Result<model::MdChangeReply> r) {
                CRASH_POINT("partd.available");
                if (!r) base::log(Level::warn, "mark-available", {{"table", table}, {"error", to_string(r.error())}});
                hint(table, r ? r->txnseq : model::TxnSeq{});
                done();
              });
}

// regions/<n>/systems/<server>: tenure and log end, for people and for a rebuild. Written at start, fill, split and
// stop.
void Service::publish_systems() {
  systems_stale_ = !draining_ && loop_.now() < systems_at_;
  if (systems_stale_) return;
  const auto all = copies();
  systems_at_ = loop_.now() + kSweepPausePerReplica * std::ssize(all);
  for (const auto& c : all) {
    if (c.copy.aside || c.role == "unknown" || c.role == "child") continue;
    const auto map = installed(c.table);
    const auto* p = map ? map->partitions.find(c.copy.partition) : nullptr;
    const auto* a = p == nullptr ? nullptr : model::find_assignment(*p, c.copy.assignment);
    const auto end = engine_->durable(c.copy.partition);
    if (a == nullptr || !end) continue;
    const auto done = systems_done_.find(a->id);
    if (!draining_ && (!model::answers_reads(a->state) || (done != systems_done_.end() && done->second == a->slot)))
      continue;
    systems_done_[a->id] = a->slot;
    const auto path = layout_.system(coord::table_directory(c.table), c.copy.region, self_);
    systems_.emplace_back(path, coord::system_text({.slot = a->slot, .assignment = a->id, .version = end->lsn}));
  }
  next_system();
}

void Service::next_system() {
  for (; writing_systems_ < kSystemWritesMax && !systems_.empty() && session_->connected(); systems_.pop_front())
    write_system(systems_.front().first, systems_.front().second);
}

void Service::write_system(const std::string& path, const std::string& text) {
  writing_systems_++;
  const auto next = [this, alive = alive_] {
    if (!*alive) return;
    writing_systems_--;
    next_system();
  };
  session_->set(path, text, coord::kAnyVersion, [this, path, text, next](base::Result<coord::Stat> r) {
    if (r || r.error().code != Code::not_found) return next();
    session_->create(path, text, coord::CreateMode::persistent, [next](base::Result<std::string>) { next(); });
  });
}

// --- replpush -----------------------------------------------------------------------------------------------------

// To the connections that asked for mover.view, and to the socket named by --pusher.
void Service::notify_pusher(std::string_view method, std::string_view params) {
  std::erase_if(pusher_connections_, [&](uint64_t connection) { return !server_.notify(connection, method, params); });
  if (pusher_) pusher_->notify(method, params);
}

// What replpush has recorded: for the live marks, and for the journal's retention.
void Service::read_positions() {
  if (!positions_) {
    auto opened = store::PositionStore::open(config_.own.data_dir, false);
    if (!opened && opened.error().code != Code::not_found && opened.error().text != positions_trouble_) {
      positions_trouble_ = opened.error().text;
      base::log(Level::warn, "positions", {{"error", positions_trouble_}});
    }
    if (!opened) return;  // replpush has not run yet, mostly
    positions_trouble_.clear();
    positions_ = std::move(*opened);
  }
  const uint64_t fingerprint = positions_->fingerprint().value_or(0);
  if (std::exchange(positions_fingerprint_, fingerprint) == fingerprint && loop_.now() < positions_stale_at_) return;
  positions_stale_at_ = loop_.now() + kPositionsStale;
  auto all = positions_->all();
  if (!all) {
    base::log(Level::warn, "positions", {{"error", to_string(all.error())}});
    positions_.reset();
    return;
  }
  for (const auto& [key, position] : *all) input(push::PushedTo{key.own, key.target, position.confirmed.lsn});
  const auto needed = machine_->needed();
  if (needed.empty()) return;
  positions_at_ = std::max(positions_at_, loop_.now() + kSweepPausePerReplica * std::ssize(needed));
  std::map<model::AssignmentId, store::TenureId> ids;
  for (const auto& t : engine_->tenures()) ids[t.id.assignment] = t.id;
  for (const auto& [own, lsn] : needed)
    if (const auto it = ids.find(own); it != ids.end()) engine_->set_needed(it->second, lsn);
}

// --- requests that wait for a newer map -----------------------------------------------------------------------------

void Service::park(const std::string& table, model::TxnSeq at_least, base::Instant deadline, size_t bytes,
                   std::function<void()> again, std::function<void()> give_up) {
  hint(table, at_least);
  if (parked_count_ >= kParkedMax || parked_bytes_ + bytes > kParkedBytesMax) return give_up();
  parked_count_++;
  parked_bytes_ += bytes;
  parked_[table].push_back({deadline, at_least, bytes, std::move(again), std::move(give_up)});
}

void Service::park_unknown(const std::string& table, base::Instant deadline, size_t bytes, std::function<void()> again,
                           std::function<void()> give_up) {
  if (!session_->connected()) return give_up();
  if (const auto it = tables_.find(table);
      it != tables_.end() && it->second.had_map && !it->second.gone && installed(table) && installed(table)->dropped)
    return give_up();
  park(table, {1}, std::min(deadline, loop_.now() + kUnknownWait), bytes, std::move(again), std::move(give_up));
  if (!tables_.contains(table)) read_tables();
}

void Service::refuse_unknown(const std::string& table) {
  auto node = parked_.extract(table);
  if (node.empty()) return;
  for (auto& p : node.mapped()) {
    parked_count_--;
    parked_bytes_ -= p.bytes;
    p.give_up();
  }
}

void Service::unpark(const std::string& table) {
  auto it = parked_.find(table);
  const auto map = installed(table);
  if (it == parked_.end() || !map) return;
  std::deque<Parked> keep;
  for (auto& p : it->second) {
    if (p.at_least > map->txnseq) {
      keep.push_back(std::move(p));
      continue;
    }
    parked_count_--;
    parked_bytes_ -= p.bytes;
    loop_.defer(std::move(p.again));
  }
  if (keep.empty())
    parked_.erase(it);
  else
    it->second = std::move(keep);
}

void Service::expire_parked() {
  const auto at = loop_.now();
  for (auto it = parked_.begin(); it != parked_.end();) {
    std::erase_if(it->second, [&](Parked& p) {
      if (p.deadline > at) return false;
      parked_count_--;
      parked_bytes_ -= p.bytes;
      p.give_up();
      return true;
    });
    it = it->second.empty() ? parked_.erase(it) : std::next(it);
  }
}

}  // namespace cantle::partd
