// LmdbIndex: an Index in an LMDB environment.
//
// Use
//   LmdbIndexFactory factory(disk, "/var/lib/cantle/p1/index", …);   // partd: makes, checks, sets aside
//   TRY_ASSIGN(auto index, open_lmdb(dir, {.write = false}));           // other processes: read-only
//
// Invariants
//   * An environment is open at most once in a process, however many ask (LMDB forgets its locks otherwise).
//   * The file is read from the disk, not from a cache, when the first opener of the process is the writer (S61).
//   * A file that is shorter than what it should hold, has a damaged head, or was marked suspect, is `corrupt`.
//
// Threads: as index.h.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/store/disk/disk.h"
#include "lib/store/index/index.h"

namespace cantle::store {

// Of address space; the file stays small. ThreadSanitizer leaves a process 1.5 TiB of it, anywhere in which the
// system's own maps may begin.
#ifdef __SANITIZE_THREAD__
constexpr uint64_t kIndexMapBytes = uint64_t{64} << 30;
#else
constexpr uint64_t kIndexMapBytes = uint64_t{1} << 40;
#endif

// The map size for an index in `dir`, which need not exist yet: its file system's size, from kIndexMapBytes to 32 times
// that.
uint64_t default_map_bytes(const std::string& dir);

constexpr uint64_t kAuditBytes = uint64_t{64} << 20;  // bounds the start-up time

struct LmdbOptions {
  bool write = false;
  uint64_t map_bytes = kIndexMapBytes;
  unsigned readers = 512;  // slots for all processes
  bool audit = false;  // a writer checks up to kAuditBytes of the page structure first; LmdbIndexFactory always does
  uint64_t cache_bytes = 0;  // see Prefetcher
  uint64_t spare_bytes = 0;  // a writer holds this much disk space in the file `spare`, until the index needs it
};

// not_found: read-only and there is nothing yet. Opens the databases in `dbs` (all, when empty: a
// partition server's index, with row checksums).
base::Result<std::unique_ptr<Index>> open_lmdb(const std::string& dir, const LmdbOptions& options,
                                               const std::vector<Db>& dbs = {});
// Device and inode of the environment's file; changes when a rebuilt one took its place. Empty: none.
std::string lmdb_identity(const std::string& dir);
// Checks the whole page structure (lmdb_audit.h). The server must be stopped.
base::Status audit_index(const std::string& dir);

class LmdbIndexFactory final : public IndexFactory {
 public:
  // `dir`: the environment's directory. The last index that was set aside is kept in DIR.bad, or in DIR/bad if it
  // cannot be moved there, as when DIR is a mount point.
  explicit LmdbIndexFactory(std::string dir, LmdbOptions options = {.write = true});
  base::Result<std::unique_ptr<Index>> open() override;
  base::Status set_aside(std::string_view why) override;
  DiscardedIndex discarded() override;
  base::Status purge_discarded() override;

 private:
  std::string dir_;
  LmdbOptions options_;
};

}  // namespace cantle::store
