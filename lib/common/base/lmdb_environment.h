// LmdbEnvironment: owns an LMDB environment that processes in different PID namespaces can share.
//
// LMDB marks a reader's slots with its PID, and shows that it is alive by locking the byte of lock.mdb at that offset.
// Containers repeat PIDs: a second process with the same PID cannot read, and a restarted one would keep the slots of
// its dead predecessor, and their snapshots, forever. In both cases this class opens the environment again under a
// random alias. LMDB never signals a PID, and with MDB_NOTLS calls getpid() only to create and to close an environment.
//
// LMDB creates lock.mdb as a sparse file and writes to it through a memory map, so on a full disk a new reader would
// get SIGBUS. This class allocates the file first.
#pragma once

#include <fcntl.h>
#include <lmdb.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <string>
#include <utility>

#include "lib/common/base/file_blocks.h"
#include "lib/common/base/pid_alias.h"

namespace cantle::base {

class LmdbEnvironment {
 public:
  // What open() returns if the PID is taken and the alias has no effect.
  static constexpr int kPidTaken = EAGAIN;

  struct Options {
    unsigned flags = 0;  // of mdb_env_open()
    unsigned databases = 0, readers = 0;
    size_t map_bytes = 0;
  };

  LmdbEnvironment() = default;
  ~LmdbEnvironment() { close(); }
  LmdbEnvironment(const LmdbEnvironment&) = delete;
  LmdbEnvironment& operator=(const LmdbEnvironment&) = delete;

  // Returns LMDB's error codes. The environment must not be open in this process already.
  int open(const std::string& dir, const Options& options) {
    if (const int rc = allocate_lock_file(dir, options.readers)) return rc;
    const int rc = open_once(dir, options);
    if (rc != kPidTaken && (rc != 0 || !has_slots_of_own_pid())) return rc;
    close();
    alias_ = PidAlias::random();
    return open_once(dir, options);
  }

  MDB_env* get() const { return env_; }
  pid_t reader_id() const { return alias_ != 0 ? alias_ : pid_; }  // of this process, in mdb_reader_list()

 private:
  static constexpr mode_t kFileMode = 0640;

  static int allocate_lock_file(const std::string& dir, unsigned readers) {
    constexpr off_t kSlotBytes = 64, kHeaderBytesMax = 1024;
    const int fd = ::open((dir + "/lock.mdb").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kFileMode);
    if (fd < 0) return errno == EROFS || errno == EACCES ? 0 : errno;  // LMDB decides whether it needs the file
    const int rc = allocate_blocks(fd, kHeaderBytesMax + kSlotBytes * readers);
    ::close(fd);
    return rc;
  }

  int open_once(const std::string& dir, const Options& options) {
    if (const PidAlias alias(alias_); const int rc = mdb_env_create(&env_)) return rc;
    mdb_env_set_maxdbs(env_, options.databases);
    mdb_env_set_mapsize(env_, options.map_bytes);
    mdb_env_set_maxreaders(env_, options.readers);
    if (const int rc = mdb_env_open(env_, dir.c_str(), MDB_NOTLS | options.flags, kFileMode)) return rc;
    MDB_txn* txn = nullptr;  // the first reader locks the PID's byte until the environment is closed
    const int rc = mdb_txn_begin(env_, nullptr, MDB_RDONLY, &txn);
    if (rc == 0) mdb_txn_abort(txn);
    return rc == kPidTaken ? rc : 0;  // the next transaction reports any other error
  }

  bool has_slots_of_own_pid() const {
    const auto match = [](const char* line, void*) { return std::strtol(line, nullptr, 10) == ::getpid() ? -1 : 0; };
    return mdb_reader_list(env_, match, nullptr) < 0;
  }

  // This frees every slot that is marked with getpid(). A forked child must leave its parent's alone.
  void close() {
    const PidAlias alias(::getpid() == pid_ ? alias_ : 0);
    if (env_ != nullptr) mdb_env_close(std::exchange(env_, nullptr));
  }

  MDB_env* env_ = nullptr;
  pid_t pid_ = ::getpid(), alias_ = 0;
};

}  // namespace cantle::base
