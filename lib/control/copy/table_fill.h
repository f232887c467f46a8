// TableFill: fills closed tables and then opens them, for partc restore and zkctl table undrop.
//
// Invariants
//   * Nothing changes until the roles and preconditions of all tables have been checked.
//   * No table is opened until all are complete, and none is written after it may have been opened.
//   * A run with the same sources finishes an interrupted one; see logic/fill_stage.h.
// A caller without the operator role weakens these, with a warning. Calls run the event loop.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/map/operation.h"
#include "lib/control/cluster/timelines.h"
#include "lib/control/copy/batch_writer.h"
#include "lib/control/copy/logic/fill_stage.h"

namespace cantle::client {

std::optional<model::RestoreMarker> restore_marker(const std::map<std::string, std::string>& options);

// What to add to the transaction that creates a table.
struct FillCreation {
  std::map<std::string, std::string> options{};
  std::vector<model::Operation> operations{};
};

// What to do with the records of an interrupted run.
enum class FillResume : uint8_t {
  skip,  // the source yields the same records in the same order every time
  overwrite,
  clear,
};

struct FillSource {
  std::string table{};
  model::RestoreMarker identity{};
  model::Timeline timeline{};
  const model::KeyMapping* mapping = nullptr;
  FillResume resume = FillResume::skip;
  BatchLimits limits{};
  // The source is itself incomplete. The table gets this marker and stays closed.
  std::optional<model::RestoreMarker> incomplete{};
  std::string expired_advice{};  // ends the warning about expired records
  // Refuses a table that cannot be created, or an existing one that cannot be used. Changes nothing.
  std::function<base::Status()> check{};
  std::function<base::Status(const FillCreation&)> create{};
  std::function<base::Status(const RecordSink&)> read{};
  std::function<base::Status()> verify{};  // optional; runs while the table is closed
};

struct FillCounts {
  uint64_t records = 0, expired = 0;  // `records` excludes `expired`
  void add(const RecordView& record, base::WallMs now) {
    (record.expires_ms != 0 && record.expires_ms <= now ? expired : records)++;
  }
};

class TableFill {
 public:
  using Report = std::function<void(base::Code, const std::string&)>;
  // `timeout` applies to each request.
  TableFill(coord::SyncSession& coord, MdClient& md, Client& client, base::Duration timeout, Report report);

  // Call it once. Returns the counts in the order of `sources`.
  base::Result<std::vector<FillCounts>> run(std::vector<FillSource> sources);
  // The cluster's time, once run() has begun.
  base::WallMs now_ms() const;
  // Opens an incomplete table and keeps its restore from writing again. The caller removes the marker.
  base::Status accept(const std::string& name);

 private:
  struct Table {
    FillSource source;
    MapPtr map{};  // null: it does not exist
    fill::Stage stage = fill::Stage::missing;
    bool resumed = false;
    uint64_t fence = 0;
    FillCounts counts{};
    model::Timeline timeline{};  // on which this run fills it
    uint64_t written = 0;        // by earlier runs
    fill::Observed observed() const;
  };
  std::vector<fill::Observed> observed() const;
  base::Status refresh(Table& table);
  base::Status require_same_timeline(Table& table);
  base::Status inspect();
  base::Status check(const Table& table);
  base::Status change_all();
  base::Status create(Table& table);
  base::Status close(Table& table);
  base::Status confirm_empty(Table& table);
  base::Status write(Table& table);
  base::Status open_all();
  base::Status set_progress(Table& table, uint64_t records);
  base::Status set_marker(Table& table, const std::optional<model::RestoreMarker>& marker);
  base::Status each_key(const Table& table, const std::function<base::Status(const std::string&)>& each);

  coord::SyncSession& coord_;
  MdClient& md_;
  Client& client_;
  base::Duration timeout_;
  Report report_;
  Timelines timelines_{coord_, md_, timeout_};
  std::vector<Table> tables_;
  bool marks_tables_ = false;  // the caller has the operator role
  base::WallMs started_ms_ = 0;
  base::Instant started_{};
};

}  // namespace cantle::client
