// Gateway: translates HTTP requests into calls to the cluster, each with its caller's token. See httpgate(8).
//
// It stores nothing that a retry needs: the partitions deduplicate writes. It reaches time, randomness and the network
// only through the loop, so the simulator runs it unchanged.
#pragma once

#include "cmd/httpgate/call.h"
#include "cmd/httpgate/token_check.h"
#include "cmd/httpgate/watches.h"
#include "lib/common/coord/timers.h"
#include "lib/common/http/server.h"
#include "lib/gateway/readiness.h"

namespace cantle::httpgate {

struct GatewayOptions {
  http::Options http{};
  std::vector<std::string> hosts{};  // see admission.h
  size_t tokens_max = 64;
  base::Duration timeout = std::chrono::seconds(10);  // of one cluster request, retries included
  Observer observe{};
  base::Duration drain_delay{};
  bool ignore_accept = false;
};

class Gateway {
 public:
  Gateway(io::Loop& loop, Discovery discovery, GatewayOptions options);

  http::Server& server() { return server_; }
  size_t connections() const { return server_.connections(); }
  size_t tokens() const { return sessions_.size() + stored_sessions_.size(); }
  size_t watches() const { return watches_.size(); }
  void drain(std::function<void()> done);

 private:
  void handle(const http::ExchangePtr& exchange);
  void serve(const CallPtr& call);
  base::Status admit(const CallPtr& call);
  void find_map(const CallPtr& call, base::Instant deadline);
  base::Status execute(const CallPtr& call);
  void report_health(Call& call) const;
  void report_readiness(const CallPtr& call);

  io::Loop& loop_;
  const GatewayOptions options_;
  gateway::Sessions sessions_;
  TokenCheck token_check_;
  gateway::Sessions stored_sessions_;  // for requests with stored=true, which is a setting of the whole client
  gateway::Readiness readiness_;
  Watches watches_;
  coord::LoopTimers timers_{loop_};
  http::Server server_;
};

}  // namespace cantle::httpgate
