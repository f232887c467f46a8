// Capture: follows the changes of several tables and cuts them at common instants.
//
// A table is first followed, then copied in any way, and then included. Its copy and its changes up to any later cut
// give its state at that cut: a key without changes had one value throughout, and for the others the last change
// counts. Push tables have no marks, so theirs is only the state that their feed had reached.
#pragma once

#include "cmd/partc/backup/feed.h"
#include "cmd/partc/backup/segment_file.h"
#include "lib/client/marker.h"

namespace cantle::backup {

// Called between the records of a long operation.
using Tick = std::function<base::Status()>;

class Capture {
 public:
  Capture(client::Client& client, std::string scratch_directory)
      : client_(client), directory_(std::move(scratch_directory)) {}

  // Starts to collect the table's changes. Returns true if a fence keeps clients from writing to it.
  base::Result<bool> follow(const client::MapPtr& map, base::Duration timeout);
  // Follows and includes a table from where a segment left it.
  void resume(const client::MapPtr& map, SegmentTable entry);
  // Later cuts describe the table's base as `entry` does. Does nothing if the table is no longer followed.
  void include(const std::string& name, SegmentTable entry);
  void set_options(const model::Metadata& map);
  void remove(const std::string& name);
  // Removes the tables whose changes are no longer available, and returns the reasons.
  std::map<std::string, base::Error> remove_lost();

  const SegmentTable* included(const std::string& name) const;
  std::vector<client::MapPtr> included_maps() const;

  // One attempt. After a transient error, the next call continues it. `number` is the segment's.
  base::Result<Cut> cut(uint64_t number);
  bool cutting() const { return pending_ms_.has_value(); }
  // Lets the feeds progress during local work.
  base::Status tick();

 private:
  struct Table {
    std::unique_ptr<Feed> feed;
    std::optional<SegmentTable> entry{};    // set if it is included
    std::optional<SegmentTable> cutting{};  // `entry` when the pending cut began
  };
  Table& add(const client::MapPtr& map, const std::string& cursor);
  base::Status begin_cut();
  base::Status wait(const std::function<bool(const Table&)>& ready);
  void limit_memory();

  client::Client& client_;
  std::string directory_;
  client::Marker marker_{client_};
  std::map<std::string, Table> tables_;
  std::optional<uint64_t> pending_ms_;
  base::Instant taken_{};  // of the pending cut
  base::Instant turn_at_{};
};

}  // namespace cantle::backup
