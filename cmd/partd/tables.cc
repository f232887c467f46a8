#include "cmd/partd/tables.h"

namespace cantle::partd {

namespace {

constexpr base::Duration kSplitReadTimeout = std::chrono::seconds(1);
// A remembered table rejects its older maps if the coordination data is rolled back (S36).
constexpr size_t kDroppedTablesKept = 16;

}  // namespace

void Tables::install(const std::string& table, std::shared_ptr<const model::Metadata> map) {
  if (map->replication == model::Replication::push)
    push_.input(push::MapRead{table, std::move(map)});
  else
    quorum_.map_came(table, std::move(map));
}

std::shared_ptr<const model::Metadata> Tables::installed(std::string_view table) const {
  const auto map = push_.machine().installed(table), other = quorum_.tables().installed(table);
  if (map == nullptr || other == nullptr) return map != nullptr ? map : other;
  // The table was dropped and recreated with the other replication mode.
  return maps_.uuid(std::string(table)) == map->table ? map : other;
}

std::shared_ptr<const model::Metadata> Tables::by_uuid(const model::TableUuid& uuid) const {
  const auto find = [&]() -> std::shared_ptr<const model::Metadata> {
    const auto known = names_.find(uuid);
    auto map = known == names_.end() ? nullptr : installed(known->second);
    return map && map->table == uuid ? map : nullptr;
  };
  if (auto map = find()) return map;
  names_.clear();
  for (const auto& names : {push_.machine().tables(), quorum_.tables().tables()})
    for (const auto& name : names)
      if (const auto map = installed(name)) names_.emplace(map->table, name);
  return find();
}

void Tables::read_map(const std::string& table,
                      std::function<void(base::Result<std::shared_ptr<const model::Metadata>>)> done) {
  peers_.md().config(table, kSplitReadTimeout,
                     [this, table, done = std::move(done)](base::Result<model::TableConfig> config) {
                       if (!config) return done(base::fail(std::move(config).error()));
                       auto map = installed(table);
                       if (map && map->table == config->table_uuid && map->txnseq >= config->metadata_txnseq)
                         return done(std::move(map));
                       maps_.hint(table, config->metadata_txnseq);
                       peers_.md().get(table, config->metadata_txnseq, kSplitReadTimeout, done);
                     });
}

void Tables::set_observed(const std::string& table, model::TxnSeq txnseq) {
  const auto map = installed(table);
  if (!map || txnseq > map->txnseq) return;  // a late report about a dropped table with the same name
  maps_.set_observed(table, txnseq);
}

// Copies of tables that nobody knows any more: were they dropped while this server was away?
void Tables::ask_about_dropped() {
  std::set<model::TableUuid> unknown;
  std::set<model::TableUuid> known;
  const auto classify = [&](const std::string& name, const model::TableUuid& uuid) {
    (!maps_.gone(name) && maps_.uuid(name) == uuid ? known : unknown).insert(uuid);
  };
  for (const auto& name : push_.machine().tables()) classify(name, push_.machine().installed(name)->table);
  for (const auto& name : quorum_.tables().tables()) classify(name, quorum_.tables().installed(name)->table);
  for (const auto& uuid : push_.machine().held_tables())
    if (!known.contains(uuid)) unknown.insert(uuid);
  for (const auto& uuid : quorum_.tables().uuids())
    if (!known.contains(uuid)) unknown.insert(uuid);
  for (const auto& uuid : unknown) check_dropped(uuid, false);
  if (maps_.complete()) forget_dropped();
}

void Tables::check_dropped(const model::TableUuid& uuid, bool forget) {
  session_.get(layout_.dropped(uuid), nullptr, [this, uuid, forget](const base::Result<coord::Node>& node) {
    if (!node) return;
    push_.input(push::TableDropped{uuid, forget});
    quorum_.table_dropped(uuid);
  });
}

void Tables::forget_dropped() {
  auto unlisted = push_.machine().remembered_tables();
  for (const auto& uuid : quorum_.tables().dropped_tables()) unlisted[uuid] = true;
  for (const auto& uuid : maps_.uuids()) unlisted.erase(uuid);
  if (unlisted.size() <= kDroppedTablesKept) return;
  for (const auto& [uuid, dropped] : unlisted) {
    if (dropped) {
      push_.input(push::TableDropped{uuid, true});
      quorum_.forget_table(uuid);
    } else {
      check_dropped(uuid, true);
    }
  }
}

std::set<model::ServerId> Tables::partners() const {
  auto all = push_.machine().partners();
  const auto& quorum = quorum_.tables().partners();
  all.insert(quorum.begin(), quorum.end());
  return all;
}

// Of a quorum table: role as its replica sees it, where that takes part.
std::vector<push::CopyStatus> Tables::copies(std::string_view table) const {
  auto all = push_.machine().copies();
  if (!table.empty()) std::erase_if(all, [&](const auto& c) { return c.table != table; });
  for (const auto& r : quorum_.replicas(table)) {
    const auto& h = r.copy.held;
    push::CopyStatus c;
    c.copy = {h.partition, h.assignment, h.region, h.table, h.interval, h.aside, {}, true};
    c.table = r.copy.table;
    c.role = r.replica ? std::string(r.replica->role) : r.copy.role;
    c.state = !r.replica                      ? r.copy.state
              : r.replica->rebuild            ? "rebuilding"
              : r.replica->role == "leader"   ? (r.replica->serving ? "serving" : "taking_over")
              : r.replica->role == "follower" ? "serving"
              : r.replica->role == "faulted"  ? "faulted"
                                              : "seeking";
    all.push_back(std::move(c));
  }
  return all;
}

}  // namespace cantle::partd
