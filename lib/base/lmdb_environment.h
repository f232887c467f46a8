// LmdbEnvironment: owns an LMDB environment that processes in different PID namespaces can share.
//
// LMDB marks a reader's slots with its PID, and shows that it is alive by locking the byte of lock.mdb at that offset.
// Containers repeat PIDs: a second process with the same PID cannot read, and a restarted one would keep the slots of
// its dead predecessor, and their snapshots, forever. In both cases this class opens the environment again under a
// random alias. LMDB never signals a PID, and with MDB_NOTLS calls getpid() only to create and to close an environment.
#pragma once

#include <lmdb.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <functional>
#include <utility>

#include "lib/base/pid_alias.h"

namespace cantle::base {

class LmdbEnvironment {
 public:
  // What open() returns if the PID is taken and the alias has no effect.
  static constexpr int kPidTaken = EAGAIN;

  LmdbEnvironment() = default;
  ~LmdbEnvironment() { close(); }
  LmdbEnvironment(const LmdbEnvironment&) = delete;
  LmdbEnvironment& operator=(const LmdbEnvironment&) = delete;

  // `configure_and_open` must use MDB_NOTLS, and may be called twice. Both return LMDB's error codes.
  int open(const std::function<int(MDB_env*)>& configure_and_open) {
    const int rc = open_once(configure_and_open);
    if (rc != kPidTaken && (rc != 0 || !has_slots_of_own_pid())) return rc;
    close();
    alias_ = PidAlias::random();
    return open_once(configure_and_open);
  }

  MDB_env* get() const { return env_; }
  pid_t reader_id() const { return alias_ != 0 ? alias_ : pid_; }  // of this process, in mdb_reader_list()

 private:
  int open_once(const std::function<int(MDB_env*)>& configure_and_open) {
    if (const PidAlias alias(alias_); const int rc = mdb_env_create(&env_)) return rc;
    if (const int rc = configure_and_open(env_)) return rc;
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
