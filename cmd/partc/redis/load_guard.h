// LoadGuard: keeps partc load from damaging the keys of a table with Redis pages.
//
// Invariants
//   * No stored record of a tree that a key uses is written. An equal one is skipped; any other stops the load,
//     unless the load leaves existing keys alone. It then skips them all, and each key must be whole in the input.
//   * Heads are written last, so an interrupted load leaves only garbage.
//   * A head with missing pages never replaces a key. It is written only if the input may be part of a divided dump.
//   * Published messages in the input are skipped, or subscribers would get them again.
//   * The table keeps its own schedule of field TTLs. After a load of hashes with such TTLs, gateways search for them.
//
// Calls that return a status run the loop.
#pragma once

#include <map>
#include <set>

#include "cmd/partc/bulk/load.h"
#include "lib/control/copy/redis_table.h"

namespace cantle::partc {

class LoadGuard {
 public:
  LoadGuard(client::RedisTable table, bool field_ttls, client::Existing existing)
      : table_(std::move(table)), field_ttls_(field_ttls), existing_(existing) {}

  // Call it before anything is written.
  base::Status start();
  // Fails if an entry would change a tree that is in use. Otherwise removes the entries that such trees already have.
  base::Status check(std::vector<client::Entry>& entries);
  // As check(), and keeps the heads back. The remaining entries can be written.
  base::Status admit(std::vector<client::Entry>& entries);
  bool has_heads() const { return !heads_.empty(); }
  // Writes or rejects the heads, once the other entries are stored, and adds its records to `figures`.
  base::Status finish(std::optional<uint64_t> ttl_ms, client::LoadFigures& figures,
                      const std::function<void(const client::Rejected&)>& reject);
  void cancel() { cancelled_ = true; }  // ends finish() early

 private:
  base::Status find_users(const std::vector<respgate::TreeId>& trees);
  base::Status check_field_ttls(std::vector<client::Entry>& entries);
  base::Status write_heads(std::optional<uint64_t> ttl_ms, client::LoadFigures& figures,
                           const std::function<void(const client::Rejected&)>& reject);
  // False: the key exists.
  base::Result<bool> write_if_absent(const client::Entry& head, std::optional<uint64_t> ttl_ms) const;
  base::Result<bool> may_write(const client::Entry& head);

  const client::RedisTable table_;
  const bool field_ttls_;  // the table can store them
  const client::Existing existing_;
  std::set<respgate::TreeId> schedule_trees_;
  std::map<respgate::TreeId, std::string> users_;  // the name of each tree's key; empty if it has none
  std::map<std::string, client::Entry> heads_;
  respgate::DamageList listed_;  // a restored key has its old tree ID, so it must leave the list
  uint64_t skipped_ = 0, incomplete_ = 0;
  bool may_be_divided_ = false, cancelled_ = false, has_field_ttls_ = false;
};

// For commands that write single records: fails if the table has pages and the record belongs to a tree.
base::Status refuse_tree_record(const client::RedisTable& table, std::string_view key, std::string_view value);

}  // namespace cantle::partc
