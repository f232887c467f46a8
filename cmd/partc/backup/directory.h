// Directory: the numbered backups of one table. A backup exists once its manifest does, and is never modified.
#pragma once

#include <set>
#include <string>

#include "cmd/partc/backup/chain.h"
#include "cmd/partc/backup/files.h"

namespace cantle::backup {

class Directory {
 public:
  // not_found: it holds no complete backup.
  static base::Result<Directory> open(const std::string& path);
  // Creates the directory if necessary and locks out other writers.
  static base::Result<Directory> open_for_writing(const std::string& path);

  const std::string& path() const { return path_; }
  const std::set<uint64_t>& backups() const { return backups_; }
  uint64_t newest() const { return backups_.empty() ? 0 : *backups_.rbegin(); }
  // Also counts data files that have no manifest.
  uint64_t highest_number() const { return highest_; }
  std::string data_path(uint64_t number) const;
  std::string manifest_path(uint64_t number) const;

  base::Result<Manifest> manifest(uint64_t number) const;
  // `files` has later changes, newest first.
  base::Result<ChainReader> read(const Manifest& manifest, std::vector<DataReader> files = {}) const;
  // Reads and checks every byte that a restore would use, and passes the records to `sink`.
  base::Status verify(const Manifest& manifest, const RecordSink& sink) const;
  // Removes the backups below `number` that no other backup builds on.
  base::Status remove_below(uint64_t number) const;

 private:
  explicit Directory(std::string path) : path_(std::move(path)) {}
  base::Status list();

  std::string path_;
  Descriptor lock_;
  std::set<uint64_t> backups_;
  uint64_t highest_ = 0;
};

}  // namespace cantle::backup
