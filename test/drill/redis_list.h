// RedisList: a client that appends write IDs to a list of many pages, through respgate's executor. It also replaces a
// copy of the list, which leaves garbage for the sweeper that it runs whatever the site's role.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cmd/respgate/protocol/reply.h"
#include "lib/gateway/sessions.h"
#include "test/drill/model.h"

namespace cantle::drill {

inline const std::string kRedisTable = "pears", kRedisList = "redis-list";

bool is_redis_record(std::string_view key);
// The writes that one such record mentions.
std::vector<WriteId> redis_write_ids(std::string_view value);
// The list's writes, or none if a page or the owner is wrong. A table that is being filled may be `torn`.
std::vector<WriteId> read_redis_list(const std::map<std::string, std::string>& records, bool torn);

class RedisList {
 public:
  RedisList(io::Loop& loop, const gateway::Discovery& discovery, const std::string& token);
  ~RedisList();

  // Appends the two writes of a transaction, and reports whether it committed.
  void append(WriteId last, base::Duration timeout, const client::Done<bool>& done);
  // Runs a command through a second executor, with an empty cache, and waits for the reply.
  respgate::Reply run_cold(const std::string& table, const std::vector<std::string>& command);

 private:
  struct Gateway;
  std::unique_ptr<Gateway> gateway_;
};

}  // namespace cantle::drill
