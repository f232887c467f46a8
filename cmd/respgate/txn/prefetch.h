// Prefetch: reads what some commands will need in a few requests, instead of one request per key or page.
#pragma once

#include <set>

#include "cmd/respgate/commands/command.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

bool is_blind_write(const Command& command, const Args& args);

class Prefetch {
 public:
  explicit Prefetch(Workspace& workspace) : workspace_(workspace) {}

  void add(const Command& command, const Args& args, uint8_t db);  // throws RunStopped
  void add_watched(const std::string& key) { keys_.push_back({key, false}); }
  void run();  // throws RunStopped

 private:
  struct Wanted {
    std::vector<std::string> members{}, scored{};
    std::vector<double> scores{};  // one for each of `scored`
  };
  void add_member(const std::string& key, const Command& command, const Args& args);

  Workspace& workspace_;
  size_t commands_ = 0;
  std::vector<KeyRead> keys_;
  std::set<std::string> overwritten_;
  std::map<std::string, Wanted> members_;
};

}  // namespace cantle::respgate
