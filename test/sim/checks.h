// Checks: the promises of push tables, looked at from outside, with everything in view that no server has.
//
// Looked at when it could break
//   * told        what was acknowledged at majority is durable on a majority (1), and no set of servers that
//                 could answer a read at majority misses it (2)
//   * committed   (2) again for everything acknowledged so far, under the new map; the chain has no fork
//   * dropping    each record of a copy that is dropped as proved is on a majority of those that answer (S54)
//   * sweep       versions of a key in one copy never go back; no record that nobody wrote; the index never
//                 passes the durable journal; no server has two live copies of a key
// and at the end
//   * every replica of every partition holds the same, and all that was acknowledged, and nothing else
//   * no copy is left where none should be
//
// Threads: one.
#pragma once

#include <map>
#include <set>
#include <string>

#include "test/sim/cluster.h"
#include "test/sim/history.h"

namespace cantle::sim {

class Checks {
 public:
  Checks(Cluster& cluster, const History& history) : cluster_(cluster), history_(history) {}

  const std::string& violation() const { return violation_; }  // the first; empty: none
  void fail(const std::string& text);

  void told(const Write& write);
  void committed(const model::Metadata* before, const model::Metadata& after);
  void recovered(const Host& host, const store::RecoveryReport& report);
  void dropping(Host& host, const store::TenureId& id, const std::string& why);
  void dying(Host& host);
  void sweep();
  void end();
  // For runs that collect tombstones; call it often. The other checks then treat a key that is absent below a replica's
  // horizon as holding the tombstone seen here. Returns how many tombstones the running servers have.
  size_t note_tombstones();
  void set_damage_expected(bool on) { damage_ = on; }

  // Newest version of the key that is durable on the host; none if there is none.
  model::Version held(Host& host, const std::string& table, const std::string& key) const;
  // The error of reading all live replicas of the host; empty if they are intact.
  std::string unreadable(Host& host) const;
  // Whether note_tombstones() saw a delete at or after `version`. Its tombstone may have been collected since.
  bool deleted_since(const std::string& table, const std::string& key, const model::Version& version) const;

 private:
  void barrier_passed(const model::Metadata& after, const model::Partition& partition);
  void merge_barrier_passed(const model::Metadata& before, const model::Partition& target);
  void child_made(const model::Partition& partition);
  struct Stored {
    bool deleted = false;
    model::Version version;
    std::string value;
    friend bool operator==(const Stored&, const Stored&) = default;
  };
  using Content = std::map<std::string, Stored>;
  std::string table_name(const model::TableUuid& uuid) const;
  std::string answers_lack(const MapPtr& map, const std::string& key, const model::Version& version) const;
  Content content(store::Engine& engine, const model::PartitionId& partition) const;
  Content stored_rows(store::Engine& engine, const model::PartitionId& partition) const;
  model::Version collected(store::Engine& engine, const store::Tenure& tenure, const std::string& key) const;
  // What the sweeps saw in a replica that is now set aside. A late acknowledgement may have counted it.
  model::Version held_aside(Host& host, const model::TableUuid& table, const std::string& key);
  bool needs_scrub(const std::string& table, const std::string& key, const model::Version& version) const;
  void check_table(const std::string& table);
  void check_leftovers();

  Cluster& cluster_;
  const History& history_;
  std::string violation_;
  bool damage_ = false, collecting_ = false;
  std::map<model::TableUuid, std::map<std::string, std::set<model::Version>>> tombstones_;
  std::set<model::Version> too_late_;  // on a removed replica, and at or below the floor of a current one
  // host → assignment → key → newest version seen.
  std::map<std::string, std::map<model::AssignmentId, std::map<std::string, model::Version>>> newest_;
};

}  // namespace cantle::sim
