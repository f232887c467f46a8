// Capture: follows the changes of several tables and cuts them at common instants.
//
// A table is first followed, then copied in any way, and then included. Its copy and its changes up to any later cut
// give its state at that cut: a key without changes had one value throughout, and for the others the last change
// counts. Push tables have no marks, so theirs is only the state that their feed had reached.
//
// A cut accounts for every table that exists at its instant. It fails while a selected table is neither included nor
// explicitly omitted, because a transaction may span that table and the others.
#pragma once

#include "cmd/partc-backup/backup/segment_file.h"
#include "cmd/partc-backup/catalog.h"
#include "lib/client/marker.h"
#include "lib/control/changes/feed.h"

namespace cantle::backup {

// Called between the records of a long operation.
using Tick = std::function<base::Status()>;

// How often one instant may be postponed to copy tables that have appeared.
constexpr int kCopyRoundsMax = 32;

class Capture {
 public:
  Capture(client::Client& client, std::string scratch_directory)
      : client_(client), directory_(std::move(scratch_directory)) {}

  // For a backup: passes each of `tables` (empty: all) to `read`, also those that appear meanwhile, and returns the cut
  // that brings the quorum tables to one instant.
  using ReadTable = std::function<base::Status(const client::MapPtr&)>;
  base::Result<Cut> read_all(partc::Tool& tool, std::vector<std::string> tables, base::Duration timeout,
                             const ReadTable& read);

  // Limits the temporary files to a third of the space that is free now. Merging them can need as much again.
  // At the limit, the changes of the table that has the most are dropped. A cut then has none for that table, and
  // the caller must read them from the servers' journals, up to mark().
  void limit_staging();
  uint64_t staging_max() const { return staging_max_; }
  // too_large: the changes of any table, or of the named one, were dropped.
  const base::Status& staging_status() const { return staging_status_; }
  base::Status staging_status(const std::string& name) const;
  const model::Mark& mark() const { return mark_; }  // of the last cut

  // Must precede the calls below. The tool is connected. No `tables` selects all.
  void select(partc::Tool& tool, std::vector<std::string> tables);
  // Reads the list of tables, and removes those that were dropped or are being restored.
  base::Status refresh();
  // The selected tables. After a cut, they are those of its instant.
  const partc::Catalog& listed() const { return listed_; }
  const std::vector<std::string>& unselected() const { return unselected_; }
  // The listed tables that prevent a cut.
  std::vector<std::string> missing() const;
  // Passes the map of a listed table to `use`. It is no error if the table is dropped before or during the call.
  base::Status with_table(const std::string& name, const ReadTable& use);
  // Lets cuts go on without the table until it is included. `reason` is from logic/omission.h.
  void omit(const model::TableUuid& table, const std::string& reason) { omitted_[table] = reason; }
  bool omits(const model::TableUuid& table) const { return omitted_.contains(table); }

  // Starts to collect the table's changes.
  base::Status follow(const client::MapPtr& map, base::Duration timeout);
  // Follows and includes a table from where a segment left it.
  void resume(const client::MapPtr& map, SegmentTable entry);
  // Later cuts describe the table's base as `entry` does. Does nothing if the table is no longer followed.
  void include(const std::string& name, SegmentTable entry);
  void remove(const std::string& name);
  // Removes the tables whose changes are no longer available, and returns the reasons.
  std::map<model::TableUuid, base::Error> remove_lost();

  const SegmentTable* included(const std::string& name) const;
  std::vector<client::MapPtr> included_maps() const;

  // One attempt. After a transient error, the next call continues it. `number` is the segment's.
  base::Result<Cut> cut(uint64_t number);
  // Makes the next cut take a new instant.
  void cancel_cut();
  // Lets the feeds progress during local work.
  base::Status tick();

 private:
  struct Table {
    std::unique_ptr<Feed> feed;
    std::optional<SegmentTable> entry{};    // set if it is included
    std::optional<SegmentTable> cutting{};  // `entry` when the pending cut began
  };
  Table& add(const client::MapPtr& map, const std::string& cursor);
  base::Status try_cut();
  base::Status begin_cut();
  base::Result<model::Mark> take_mark();
  base::Status require_all() const;
  base::Status wait(const std::function<bool(const Table&)>& ready);
  void limit_memory();
  void limit_files();

  client::Client& client_;
  std::string directory_;
  client::Marker marker_{client_};
  std::map<std::string, Table> tables_;
  partc::Tool* tool_ = nullptr;
  std::vector<std::string> selected_, unselected_;
  partc::Catalog listed_;
  std::map<model::TableUuid, std::string> omitted_;
  std::optional<Segment> pending_;  // without its tables
  base::Instant taken_{};           // of the pending cut
  base::Instant turn_at_{};
  uint64_t staging_max_ = UINT64_MAX;
  base::Status staging_status_ = base::ok();
  model::Mark mark_;
};

}  // namespace cantle::backup
