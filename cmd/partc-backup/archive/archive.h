// Archive: a directory with numbered segments and one backup directory per table. partc archive and
// partc backup --all write it. See lib/design/backup.md.
//
// A run is a series of segments with the same tables and bases, increasing times and no outage. Its two ends describe
// it, so listing, pruning and finding a time do not read the segments between them.
//
// Long calls run the storage's tick, which may call append().
#pragma once

#include <optional>

#include "cmd/partc-backup/backup/directory.h"
#include "cmd/partc-backup/backup/segment_file.h"

namespace cantle::backup {

// The last state of a dropped table or an abandoned timeline, saved before its segments were pruned.
struct FinalBackup {
  std::string table;
  uint64_t segment = 0;
  std::string folder_name() const;
};

class Archive {
 public:
  // Empty if there is no segment.
  static base::Result<std::optional<Archive>> find(const StoragePtr& root);
  // not_found: there is no segment.
  static base::Result<Archive> open(const StoragePtr& root);
  // Creates the directory if necessary and locks out other writers. conflict: it belongs to another cluster.
  static base::Result<Archive> open_for_writing(const StoragePtr& root, const model::ClusterUuid& cluster);

  const StoragePtr& folder() const { return folder_; }
  const std::string& path() const { return folder_->path(); }
  const std::set<uint64_t>& numbers() const { return numbers_; }
  // These three return 0 if there is no such segment.
  uint64_t oldest() const { return numbers_.empty() ? 0 : *numbers_.begin(); }
  uint64_t newest() const { return numbers_.empty() ? 0 : *numbers_.rbegin(); }
  uint64_t before(uint64_t number) const;
  // Stops at a missing segment.
  uint64_t run_start(const Segment& member) const;
  std::string segment_path(uint64_t number) const { return folder_->path_of(numbered_name(number, kSegmentSuffix)); }
  // What it held besides segments when it was opened.
  const storage::Names& other_names() const { return other_names_; }
  std::vector<FinalBackup> final_backups() const;

  struct Base {
    Directory directory;
    Manifest manifest;
  };
  // corrupt: it is missing or damaged.
  base::Result<Base> base_of(const SegmentTable& table) const;
  // not_found: saving it was interrupted.
  base::Result<Base> open_final(const FinalBackup& saved) const;

  // `tables` are from the newest segment. corrupt: one has a later finished backup, so a later segment is lost.
  base::Status require_newest(const std::vector<SegmentTable>& tables) const;

  base::Result<SegmentReader> segment(uint64_t number) const;
  using Visitor = std::function<base::Status(uint64_t number, const base::Result<SegmentReader>&)>;
  base::Status for_each_segment(const std::vector<uint64_t>& wanted, const Visitor& visit) const;
  // Visits the first and last segment of every run, newest first.
  base::Status for_each_run_end(const Visitor& visit) const;
  // Checks and passes on the changes of each table from its `since` through `end`, with the table's index.
  base::Status for_each_change(const Segment& end, const std::vector<SegmentTable>& tables,
                               const std::function<base::Status(size_t, const Record&)>& sink) const;

  // The rest is for the writer. An error here means that the newest segment is damaged or that there is none.
  const base::Result<Segment>& last() const { return last_; }
  uint64_t newest_time_ms() const { return newest_time_ms_; }
  // Set if an older release wrote the archive, and `next` shares no table with it.
  std::optional<std::string> identity_warning(const Segment& next) const;
  // The cut must have the number newest() + 1. While nothing changes, a local archive replaces the newest segment
  // instead. The time is adjusted by time_after(), and new bases are marked as finished. After an error, the archive
  // must be opened again.
  base::Status append(Cut& cut);
  base::Status remove_segments(const std::vector<uint64_t>& unused);

 private:
  Archive(StoragePtr root, storage::Names names);

  StoragePtr folder_;
  storage::Storage::Lock lock_;
  std::set<uint64_t> numbers_;
  storage::Names other_names_;
  model::ClusterUuid cluster_;
  base::Result<Segment> last_ = base::fail(base::Code::not_found, "no table has been archived yet");
  uint64_t newest_time_ms_ = 0;
};

// The time under which to store an instant. Marks take their time from the leaders, whose clocks differ, but --at needs
// increasing times. A previous time far ahead of both the mark and this host's clock is ignored.
uint64_t time_after(uint64_t previous_ms, uint64_t mark_ms);
// The time to prune at. It takes both this host's clock and the cluster's to be ahead to remove too much.
uint64_t keep_since(uint64_t newest_ms, base::Duration keep);
// True if an instant should have followed `previous` by this time.
bool is_overdue(const Segment& previous, uint64_t time_ms);
// True if an instant at this time is later than an election would explain.
bool is_outage(const Segment& previous, uint64_t time_ms);

std::string standby_warning(const std::string& table);
std::string omission_text(const std::string& table, const std::string& reason, uint64_t time_ms);

}  // namespace cantle::backup
