// Directory: the numbered backups of one table. A backup exists once its manifest does, and is never modified.
//
// A backup has a progress file from before its first data file until it is finished. In an archive, that is when a
// segment names it. So the files of a running or interrupted backup differ from those that have lost their manifest.
#pragma once

#include <map>
#include <set>
#include <string>

#include "cmd/partc-backup/backup/files.h"
#include "lib/control/changes/chain.h"

namespace cantle::backup {

// For an error about a file that must exist: turns not_found into corrupt.
base::Error as_damage(base::Error error);

class Directory {
 public:
  // not_found: it holds no complete backup. corrupt: all its manifests are lost.
  static base::Result<Directory> open(const StoragePtr& folder);
  // Creates the directory if necessary and locks out other writers.
  static base::Result<Directory> open_for_writing(const StoragePtr& folder);
  // `names` is the folder's listing. Takes no lock.
  Directory(StoragePtr folder, const storage::Names& names);

  const StoragePtr& folder() const { return folder_; }
  const std::string& path() const { return folder_->path(); }
  const std::set<uint64_t>& backups() const { return backups_; }
  uint64_t newest() const { return backups_.empty() ? 0 : *backups_.rbegin(); }
  // Also counts data files that have no manifest.
  uint64_t highest_number() const;
  // The finished backups that have data files but no manifest, except those older than every manifest.
  std::set<uint64_t> lost_backups() const;
  bool is_unfinished(uint64_t number) const;
  std::string data_path(uint64_t number) const;
  std::string manifest_path(uint64_t number) const;
  // Fails unless the manifest and the data files that it names were listed. In format 2, it also checks their sizes.
  base::Status require_files(uint64_t number) const;
  // corrupt: a file of the range was not listed, or with the wrong size.
  base::Status require_range(const Range& range) const;
  // The listed size of a data file of format 1, or storage::kUnknownSize.
  uint64_t data_bytes(uint64_t number) const;

  base::Result<Manifest> manifest(uint64_t number) const;
  // Returns the numbers of the backups that `last` needs, newest first. Their files stay open until another chain is
  // opened, so they are downloaded once and survive pruning. A backup of format 2 needs no other manifest, and its
  // files are only checked to exist and to have the right size.
  base::Result<std::vector<uint64_t>> open_chain(const Manifest& last) const;
  // Passes the records to `sink`, after applying `changes`, which is newest first.
  base::Status for_each(const Manifest& last, std::vector<DataReader> changes, const RecordSink& sink) const;
  // Reads and checks every byte that a restore would use, and passes the records to `sink`.
  base::Status verify(const Manifest& last, const RecordSink& sink) const;

  // Call it before storing a data file. Creates an empty progress file, unless the backup has one.
  base::Status mark_unfinished(uint64_t number);
  // With `stays_unfinished`, the progress file stays until mark_finished().
  base::Status commit(const Manifest& next, bool stays_unfinished = false);
  static base::Status mark_finished(storage::Storage& folder, uint64_t number);
  // The backups below `number` that no other backup builds on, newest first.
  base::Result<std::vector<uint64_t>> unused_below(uint64_t number) const;
  base::Status remove(const std::vector<uint64_t>& numbers);

  // A backup takes the number of an interrupted one, and with it the duty to remove its files.
  uint64_t next_range_number() const;
  // What the interrupted backup has saved, if that and all its files exist.
  base::Result<std::optional<Manifest>> progress() const;
  base::Status save_progress(const Manifest& next);
  // Removes the progress of this backup, and those of its files that `used` does not name.
  base::Status remove_unused_files(uint64_t number, const std::vector<Range>& used);

 private:
  struct Link {
    std::string id, base_id;
    uint64_t base = 0;
    DataReader data;
  };
  base::Result<std::set<std::string>> unused_files(uint64_t number, const std::vector<Range>& used) const;
  base::Result<Link> open_link(const Manifest& backup) const;
  base::Result<Manifest> load(const std::string& name) const;
  base::Status store(const std::string& name, const Manifest& manifest);
  base::Status require_range_files(const Manifest& backup) const;
  uint64_t size_of(const std::string& name) const;

  StoragePtr folder_;
  storage::Storage::Lock lock_;
  std::set<uint64_t> backups_, data_;
  std::map<uint64_t, std::set<std::string>> range_files_;  // by backup; includes its progress
  storage::Sizes sizes_;
  mutable std::map<uint64_t, Link> chain_;
};

}  // namespace cantle::backup
