// Workload: the clients of one site. They write to every table name all the time, whatever the site's role and whether
// or not the table exists. A transaction appends its two write IDs to two random records.
#pragma once

#include "cmd/partc/tool.h"
#include "test/drill/model.h"

namespace cantle::drill {

inline const std::vector<std::string> kTableNames{"apples", "pears", "plums"};
std::string draw_key(base::Random& random);
std::vector<WriteId> write_ids(std::string_view value);

class Workload {
 public:
  Workload(World& world, Site site, Model& model, uint64_t seed);

  // Waits for the transactions that have been sent.
  void settle();
  bool takes_writes(const std::string& table);

  std::vector<client::MapPtr> maps();
  Contents read(const model::Metadata& map);
  Tables read();
  // Reads a backup with the code of partc restore, but writes no table. No names means all tables.
  Tables read_backup(const std::string& directory, WallMs at, const std::vector<std::string>& names);

 private:
  void run_client();
  void send(const std::array<std::string, 2>& tables, base::Duration timeout, const std::function<void(bool)>& done);
  void add_record(Contents& contents, std::string_view key, std::string_view value) const;

  Site site_;
  Model& model_;
  base::SeededRandom random_;
  daemon::GlobalFlags flags_;
  partc::Tool tool_;
  client::Client& client_;
  WriteIds in_flight_;
};

}  // namespace cantle::drill
