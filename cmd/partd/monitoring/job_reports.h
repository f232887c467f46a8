// JobReports: stores the reports of backups, archives and mirrors in the coordination service, which those jobs may
// only read, and exports them as metrics.
#pragma once

#include <map>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/coord.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"
#include "lib/common/metrics/scrape.h"
#include "lib/common/rpc/server.h"
#include "lib/control/coord/job_node.h"

namespace cantle::partd {

class JobReports {
 public:
  JobReports(io::Loop& loop, coord::Session& session, const coord::Layout& layout)
      : session_(session), directory_(coord::jobs_path(layout)), timer_(loop, [this] { refresh(); }) {}

  void start(rpc::Server& server, bool export_metrics);
  void collect(metrics::Scrape& scrape) const;
  // Known only while metrics are exported.
  bool is_mirrored(const std::string& table) const;

 private:
  base::Status serve(const rpc::Call& call, const rpc::Responder& responder);
  io::Task<> save(model::Job job);
  void refresh();

  coord::Session& session_;
  std::string directory_;
  std::map<std::string, model::Job> jobs_;
  io::Timer timer_;
  io::Tasks tasks_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
