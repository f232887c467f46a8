// Standby: applies a primary's changes to fenced tables.
//
// A segment is stored before it is applied, and replaced only afterwards. Applying the stored segment again therefore
// always brings its tables to its instant. A complete copy changes in no other way. The entry of a table that is no
// longer followed passes from segment to segment, as the record of where its copy came from.
//
// Readers see only instants of the primary (lib/common/model/fence.h): a table is hidden from them before it is
// written, and shown again once every table has the whole segment.
#pragma once

#include "cmd/partc-backup/backup/follower.h"
#include "cmd/partc-backup/mirror/cluster_site.h"
#include "cmd/partc-backup/mirror/logic/table_rule.h"
#include "cmd/partc-backup/mirror/mirror_directory.h"

namespace cantle::mirror {

class Standby final : public backup::Destination {
 public:
  struct Options {
    uint32_t replicas = 0;
    base::Duration timeout{};
    std::set<std::string> approved{};  // tables whose copies may be discarded
  };
  Standby(ClusterSite& site, MirrorDirectory& directory, Options options)
      : site_(site), directory_(directory), options_(std::move(options)) {}

  // Fences off earlier mirrors, applies the stored segment, and records which copies were since dropped, opened or
  // rolled back.
  base::Status recover();
  const backup::Segment& last() const { return last_; }
  // The entries of last() from which a follower continues.
  backup::Segment resume_point() const;
  // Fails if a promotable copy was dropped, opened or rolled back. Otherwise returns a mark of them.
  base::Result<model::Mark> verify(const backup::Segment& segment);
  // The tables that the mirror keeps fenced.
  std::vector<std::string> tables() const;

  // Needed for the calls below.
  void set_primary(ClusterSite& primary) { primary_ = &primary; }
  uint64_t next_number() const override { return 1; }
  bool needs_copy(const model::Metadata&, const backup::SegmentTable* base) override { return base == nullptr; }
  base::Result<std::string> refusal(const client::MapPtr& map, bool went_back) override;
  void forget_unlisted(const partc::Catalog& listed) override;
  base::Result<backup::SegmentTable> copy(const client::MapPtr& map, const backup::Tick& tick) override;
  base::Status store(backup::Cut& cut) override;
  base::Status problem() const override;

 private:
  using Copy = proto::mirror::Copy;
  using Changes = std::function<base::Status(const backup::RecordSink&)>;
  struct Target {
    client::MapPtr map;
    uint64_t fence = 0;
  };
  Copy classify(const model::Metadata& map, const model::Mark& mark, const backup::Segment& segment) const;
  base::Result<Copy> inspect(const std::string& table);
  base::Result<std::string> adopt(const model::Metadata& source, bool in_place);
  base::Result<uint64_t> take_over(const client::MapPtr& map);
  base::Status require_listed(const std::vector<client::MapPtr>& maps);
  base::Status hide(const std::vector<std::string>& tables);
  base::Status show(const std::vector<std::string>& tables);
  uint64_t highest_fence(const std::vector<std::string>& tables) const;
  base::Status raise_fences(const std::vector<std::string>& tables, uint64_t fence);
  base::Status rewrite(backup::Segment segment);
  base::Status carry_over(backup::Cut& cut);
  base::Result<proto::mirror::Source> source_of(const backup::SegmentTable& entry, const backup::Segment& next);
  base::Status write(const std::string& table, const Changes& changes);
  base::Status apply(const backup::SegmentTable& entry, const Changes& changes);
  base::Status copy_options(const backup::SegmentTable& entry);

  ClusterSite& site_;
  MirrorDirectory& directory_;
  Options options_;
  ClusterSite* primary_ = nullptr;
  backup::Segment last_;
  std::map<std::string, Target> targets_;
  std::map<std::string, proto::mirror::TableFacts> facts_;  // from the last refusal() of each table
  std::map<std::string, uint64_t> timelines_;               // of the primary's tables, likewise
  std::map<std::string, backup::ChangeSet> staged_;         // differences that wait for an instant
};

}  // namespace cantle::mirror
