// Workload: the clients of one site. They write to every table name all the time, whatever the site's role and whether
// or not the table exists. A transaction appends its two write IDs to two random records. Some first scan a
// range, and commit only if it is unchanged. One more client appends to a Redis list.
#pragma once

#include "lib/control/partc/tool.h"
#include "test/drill/model.h"
#include "test/drill/redis_list.h"

namespace cantle::drill {

inline const std::vector<std::string> kTableNames{"apples", kRedisTable, "plums"};
std::string draw_key(base::Random& random);
std::vector<WriteId> write_ids(std::string_view value);

class Workload {
 public:
  Workload(World& world, Site site, Model& model, uint64_t seed);

  // Extends the deadlines of writes to suit the disks.
  void expect_sync_time(base::Duration time) { extra_time_ = 8 * time; }
  // Waits for the transactions that have been sent.
  void settle();
  RedisList& redis() { return redis_; }
  bool takes_writes(const std::string& table);

  std::vector<client::MapPtr> maps();
  Contents read(const model::Metadata& map);
  Tables read();
  // Reads a backup with the code of partc restore, but writes no table. No names means all tables.
  Tables read_backup(const std::string& directory, WallMs at, const std::vector<std::string>& names);

 private:
  using Records = std::map<std::string, std::string>;

  void run_client();
  void run_redis_client();
  void send(const std::array<std::string, 2>& tables, base::Duration timeout, const std::function<void(bool)>& done);
  void scan_and_send(const std::array<std::string, 2>& tables, const std::function<void(bool)>& done);
  // Adds the appends to `ops` and the model, and returns the second write.
  WriteId begin_writes(const std::array<std::string, 2>& tables, std::vector<model::TxnOp>& ops);
  void end_writes(WriteId last, const base::Result<bool>& committed);
  Contents decode(const model::Metadata& map, const Records& records, bool may_be_torn) const;

  Site site_;
  Model& model_;
  base::SeededRandom random_;
  daemon::GlobalFlags flags_;
  partc::Tool tool_;
  client::Client& client_;
  RedisList redis_;
  WriteIds in_flight_;
  std::string violation_;  // from a callback, for settle() to throw
  base::Duration extra_time_{};
};

}  // namespace cantle::drill
