// DelayReports: sends and receives link.delay. A follower reports while its syncs are late, or while the blocks that it
// passes on are queued. A healthy cluster sends none.
#pragma once

#include <map>

#include "cmd/partd/links.h"
#include "cmd/partd/quorum/log_writer.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd::quorum {

class DelayReports {
 public:
  DelayReports(io::Loop& loop, Links& links, const LogWriter& log, model::ServerId self);

  void add_handlers(rpc::Server& server);
  void working_for(const model::ServerId& leader);  // this server is storing or sending its blocks

 private:
  void report();

  io::Loop& loop_;
  Links& links_;
  const LogWriter& log_;
  model::ServerId self_;
  std::map<model::ServerId, base::Instant> leaders_;  // when each last sent work
  base::Instant report_at_{};
  io::Timer timer_{loop_, [this] { report(); }};
};

}  // namespace cantle::partd::quorum
