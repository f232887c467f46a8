// TableRequests: answers table.find, table.create and table.drop, for clients that know only partition servers.
#pragma once

#include "cmd/partd/config.h"
#include "cmd/partd/requests/zkctl_runner.h"
#include "cmd/partd/tables.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class TableRequests {
 public:
  TableRequests(io::Loop& loop, const Config& config, client::MdClient& md, const Tables& tables)
      : loop_(loop), config_(config), md_(md), tables_(tables) {}

  void add_handlers(rpc::Server& server);

 private:
  void find(const model::TableFindRequest& request, const rpc::Reply<model::TableFindReply>& reply);
  void create(const model::TableCreateRequest& request, const rpc::Responder& responder);
  void drop(const model::TableDropRequest& request, const rpc::Responder& responder);
  // `arguments` lack the timeout and the table.
  void run_zkctl(std::vector<std::string> arguments, const std::string& table, uint32_t deadline_ms,
                 const rpc::Responder& responder);

  io::Loop& loop_;
  const Config& config_;
  client::MdClient& md_;
  const Tables& tables_;
  ZkctlRunner zkctl_{loop_};
};

}  // namespace cantle::partd
