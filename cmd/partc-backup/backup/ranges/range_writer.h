// RangeWriter: one pass over the ranges of a backup of format 2, which changes some of their records.
//
// A range that changes gets a file with the differences. It is rewritten instead if it has too many files or bytes, and
// divided whenever the new file reaches the range size. Other ranges are not opened.
//
// Invariants
//   * The keys of successive calls ascend.
//   * The manifest always describes stored files, and each key has its old or its new state.
//   * It stages the files of one range, about three times the range size at most, and one new file.
#pragma once

#include "cmd/partc-backup/backup/manifest.h"
#include "cmd/partc-backup/backup/ranges/range_reader.h"

namespace cantle::backup {

class RangeWriter {
 public:
  // Called between ranges. The manifest has the effect of all calls on the keys below `key`.
  using Stored = std::function<base::Status(const std::string& key)>;
  // `range_bytes` counts uncompressed entries.
  RangeWriter(storage::Storage& folder, Manifest& manifest, uint64_t range_bytes, Stored stored = {})
      : folder_(folder), manifest_(manifest), range_bytes_(range_bytes), stored_(std::move(stored)) {}

  // Puts or deletes one record.
  base::Status apply(const Record& change);

  // Replaces all records from `begin` to `end` with those passed to replace(). An empty `end` is unbounded.
  base::Status begin_replace(std::string_view begin) { return advance(begin, Old::keep); }
  base::Status replace(const Record& record);
  base::Status end_replace(std::string_view end) { return advance(end.empty() ? Bound() : end, Old::drop); }

  // Keeps the remaining records and stores the last file. Another pass can follow.
  base::Status finish();

 private:
  using Bound = std::optional<std::string_view>;  // nullopt: after all keys
  enum class Old : uint8_t { keep, drop };
  // The part of the open range that has been passed.
  struct Piece {
    bool rewrite = false;
    std::unique_ptr<storage::Upload> upload{};
    std::optional<DataWriter> out{};
    RangeFile file{};
    uint64_t bytes = 0, old_records = 0, records = 0, puts = 0, deletes = 0;
  };

  base::Status advance(Bound bound, Old old);
  base::Status open();
  base::Status pass_old(Bound bound, Old old);
  base::Status set(const Record& record);
  base::Status write(const Record& entry);
  base::Status divide_at(std::string_view key);
  base::Status close();
  base::Result<Range> store_piece();
  base::Status report();

  storage::Storage& folder_;
  Manifest& manifest_;
  uint64_t range_bytes_;
  Stored stored_;
  size_t index_ = 0;
  std::optional<RangeReader> old_;  // set while range index_ is open
  Piece piece_;
  std::string position_, last_key_;  // of the latest call, and of the latest record
};

}  // namespace cantle::backup
