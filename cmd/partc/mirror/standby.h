// Standby: applies a primary's changes to fenced tables.
//
// A segment is stored before it is applied, and replaced only afterwards. Applying the stored segment again therefore
// always brings its tables to its instant.
#pragma once

#include "cmd/partc/backup/follower.h"
#include "cmd/partc/mirror/cluster_site.h"
#include "cmd/partc/mirror/mirror_directory.h"

namespace cantle::mirror {

class Standby final : public backup::Destination {
 public:
  Standby(ClusterSite& site, MirrorDirectory& directory, uint32_t replicas, base::Duration timeout)
      : site_(site), directory_(directory), replicas_(replicas), timeout_(timeout) {}

  // Fences off earlier mirrors, applies the stored segment and returns it. Tables that have since been dropped or
  // opened have no cursor in the result.
  base::Result<backup::Segment> recover();
  // Needed for copy().
  void set_primary(client::Client& primary) { primary_ = &primary; }

  uint64_t next_number() const override { return 1; }
  bool needs_copy(const model::Metadata& map, const backup::SegmentTable* base) override;
  base::Result<backup::SegmentTable> copy(const client::MapPtr& map, const backup::Tick& tick) override;
  base::Status store(backup::Cut& cut) override;

 private:
  struct Target {
    client::MapPtr map;
    uint64_t fence = 0;
  };
  base::Result<std::vector<client::MapPtr>> still_fenced(const backup::Segment& segment);
  base::Result<client::MapPtr> adopt(const model::Metadata& source);
  base::Status apply(const std::string& table, const std::function<base::Status(const backup::RecordSink&)>& changes);

  ClusterSite& site_;
  MirrorDirectory& directory_;
  uint32_t replicas_;
  base::Duration timeout_;
  client::Client* primary_ = nullptr;
  std::map<std::string, Target> targets_;
  std::set<std::string> skipped_;
};

}  // namespace cantle::mirror
