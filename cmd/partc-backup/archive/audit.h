// Audit: checks for an archive's writer that the newest instant can be restored.
//
// It reads each base and segment back once. Until it is told to forget that, it checks only that they still exist and
// have the same size. The same holds for the ranges that a base shares with the previous one.
#pragma once

#include "cmd/partc-backup/archive/archive.h"

namespace cantle::backup {

class Audit {
 public:
  struct Checked {
    std::string base_id{};
    std::vector<uint64_t> chain{};  // empty: not read yet
    uint64_t through = 0;           // the last segment that was read
    base::Status status = base::ok();
    std::string intact_id{};  // of the previous base, if it was read back
    // The sizes when they were read: of the data files of format 1, and of the segments before `through`.
    std::optional<uint64_t> chain_bytes{};
    uint64_t segment_bytes = 0;
  };
  using Progress = std::map<std::string, Checked>;  // by table

  // `earlier` is from before the archive was opened again.
  explicit Audit(const Archive& archive, Progress earlier = {});
  const Progress& progress() const { return tables_; }

  // Fails as long as the newest segment has a damaged table.
  base::Status run();
  // True if the newest segment has a base that run() has not seen.
  bool has_new_base() const;
  // Only a new base repairs such a table.
  bool is_damaged(const SegmentTable& table) const;
  // Makes the next run read the table's files again.
  void forget(const std::string& table) { tables_.erase(table); }
  // The same for all tables that are not known to be damaged.
  void forget_intact() {
    std::erase_if(tables_, [](const auto& table) { return table.second.status.has_value(); });
  }

 private:
  base::Status check_base(const SegmentTable& table, Checked& checked) const;

  const Archive& archive_;
  Progress tables_;
};

}  // namespace cantle::backup
