// Archive: a directory with numbered segments and one backup directory per table. partc archive and
// partc backup --all write it. See cantle-backup(5).
#pragma once

#include "cmd/partc/backup/directory.h"
#include "cmd/partc/backup/segment_file.h"

namespace cantle::backup {

class Archive {
 public:
  static bool exists(const std::string& path);
  // not_found: it has no segment.
  static base::Result<Archive> open(const std::string& path);
  // Creates the directory if necessary and locks out other writers.
  static base::Result<Archive> open_for_writing(const std::string& path);

  const std::string& path() const { return path_; }
  const std::set<uint64_t>& numbers() const { return numbers_; }
  uint64_t newest() const { return numbers_.empty() ? 0 : *numbers_.rbegin(); }
  std::string segment_path(uint64_t number) const { return numbered_path(path_, number, kSegmentSuffix); }
  std::string table_path(const std::string& table) const { return path_ + "/" + table; }

  base::Result<SegmentReader> segment(uint64_t number) const;
  struct Base {
    Directory directory;
    Manifest manifest;
  };
  base::Result<Base> base_of(const SegmentTable& table) const;

  // The cut must have the number newest() + 1. While nothing changes, it replaces the newest segment instead.
  // Its time is adjusted by time_after().
  base::Status append(Cut& cut);
  // Removes what is not needed to restore the state at `time_ms` or later.
  base::Status prune(uint64_t time_ms);

 private:
  explicit Archive(std::string path) : path_(std::move(path)) {}

  std::string path_;
  Descriptor lock_;
  std::set<uint64_t> numbers_;
};

// The time under which to store an instant. Marks take their time from the leaders, whose clocks differ, but --at needs
// increasing times. A previous time far ahead of both the mark and this host's clock is ignored.
uint64_t time_after(uint64_t previous_ms, uint64_t mark_ms);
// The time to prune at. It takes both this host's clock and the cluster's to be ahead to remove too much.
uint64_t keep_since(uint64_t newest_ms, base::Duration keep);

}  // namespace cantle::backup
