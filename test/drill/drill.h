// Drill: what the operator knows, and the checks that compare the commands' claims with the model.
#pragma once

#include "test/drill/shell.h"
#include "test/drill/workload.h"

namespace cantle::drill {

struct DroppedTable {
  std::string name, uuid;
  WriteIds writes;
  bool intact = true;  // no server has been lost since the drop
};

struct SiteState {
  std::vector<std::string> mdservers, servers;  // by host
  std::optional<Workload> clients;
  std::set<std::string> tables;  // at the last check
  std::vector<DroppedTable> trash;
};

struct Slowness {
  std::vector<std::string> disks;  // server IDs
  base::Duration sync{};
  size_t steps_left = 0;
};

struct Drill {
  Drill(World& sites_world, uint64_t seed);

  WallMs now() const { return world.loop().wall_ms(); }
  void wait_up_to(base::Duration longest);
  template <class Items>
  typename Items::value_type pick(const Items& items) {
    return *std::next(items.begin(), static_cast<ptrdiff_t>(random.below(items.size())));
  }
  Workload& clients(Site site) { return sites[site].clients.value(); }

  void read_mirror_status();
  Site primary() const { return mirror["primary"].contains("/" + kSiteNames[0]) ? 0 : 1; }
  Site standby() const { return 1 - primary(); }
  bool failed_over() const { return mirror["phase"] == "detached"; }

  // The site's tables, without what its clients wrote from `began` on.
  Tables read_as_opened(Site site, WallMs began);

  // No table lacks a write whose loss was not reported.
  void check_tables();
  // Reads every collection of a table of the primary through a cold gateway, and returns the writes in the main list.
  // A key may be unreadable only if partc verify names it; the result is then nothing.
  std::optional<WriteIds> read_collections(const std::string& table);
  // The directory restores the time `at`, by default its newest instant, and that instant is not before `oldest`.
  void check_backup(const std::string& directory, std::optional<WallMs> at, WallMs oldest);
  // partc restore --at either refuses, or has every write that was acknowledged by then.
  void check_exact_time(const std::string& directory, const std::string& table, WallMs at);
  // Compares the tables with the instant that partc restore printed.
  void check_restored(const std::string& directory, const Output& restore, Tables tables);
  // If zkctl status finds no problem, there is none. Returns whether it found none.
  bool check_status(Site site);
  // Each job that is called ok has the instant that it claims.
  void check_jobs(Site site);

  World& world;
  base::SeededRandom random;
  Shell shell;
  Model model;
  std::array<SiteState, 2> sites;
  size_t servers_started = 0;
  Slowness slowness;
  Row mirror;                            // the last output of partc mirror status
  WriteIds promoted;                     // by the last failover
  std::set<std::string> unpromoted;      // tables that the last failover left in the old primary
  std::map<std::string, Site> archives;  // the directories with an instant, and their sources
};

inline void require(bool holds, const std::string& otherwise) {
  if (!holds) throw Violation(otherwise);
}

}  // namespace cantle::drill
