// Replayer: computes the data that Redis has after loading a snapshot and the commands that follow it.
//
// Pass every command to expect(), then every record of the snapshot to load(), then the commands to apply(). The result
// is the snapshot's records that have a final_database(), plus those of each_library() and each_key().
//
// Invariants
//   * No key expires during the replay, because a later command may extend its TTL. Redis logs an expiry as DEL.
//   * Keys that no command names stay out of memory, except for hash collisions, scripts and patterns of SORT.
//   * The result depends on the time only if the commands have relative TTLs or leave stream IDs open.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cmd/respgate/replay/database.h"
#include "cmd/respgate/script/script_cache.h"

namespace cantle::respgate::replay {

class Replayer {
 public:
  explicit Replayer(int64_t now_ms) : now_ms_(now_ms) {}
  Replayer(const Replayer&) = delete;
  Replayer& operator=(const Replayer&) = delete;

  void expect(const Args& args);
  base::Status load(rdb::RecordReader& reader);
  void begin_file(int64_t created_ms);
  base::Status apply(const Args& args);
  MemoryMeter& memory() { return store_.memory; }  // once it has failed, the data is incomplete

  std::optional<uint64_t> final_database(const rdb::Record& record) const;
  base::Status each_library(const VisitRecord& visit) const;
  base::Status each_key(const VisitRecord& visit);

 private:
  bool is_named(const std::string& key) const;
  Database& database(uint64_t number) { return databases_.try_emplace(number, store_).first->second; }
  base::Status run(const Command& command, const Args& args);
  base::Status transfer(const Args& args);
  base::Status change_libraries(const Args& args);
  void add_library(const std::string& code);

  const int64_t now_ms_;
  int64_t log_ms_ = 1;                                            // the latest time seen in the files
  std::vector<bool> named_ = std::vector<bool>(size_t{1} << 26);  // by the hash of a key's name
  bool all_named_ = false;
  EmptyStore store_;
  ScriptCache scripts_;
  std::map<uint64_t, Database> databases_;
  uint64_t selected_ = 0;
  std::map<std::string, std::string> libraries_;  // code by name
};

}  // namespace cantle::respgate::replay
