// Job: reports the progress of a backup, archive or mirror to the cluster, for zkctl status and the metrics. It does
// nothing without --job, and a failed report is only a warning.
#pragma once

#include "cmd/partc/tool.h"
#include "lib/model/job.h"

namespace cantle::partc {

struct JobFlags {
  std::string name{}, max_age{};
};

class Job {
 public:
  static base::Result<Job> open(const JobFlags& flags, const char* kind);

  // `lag`: how long after the instant its state was stored.
  void reached(uint64_t instant_ms, base::Duration lag);
  // The gap gets the time of the next instant, because this host's clock may be wrong.
  void gap() { gap_pending_ = true; }
  void set_problem(const std::string& text);

  // Waits for the answer. The tool may have failed to connect.
  void report(Tool& tool);
  // Does not wait. The tools are connected.
  void report_if_due(std::initializer_list<Tool*> tools);

 private:
  void send(Tool& tool, client::Client& client, const std::function<void()>& done);

  model::Job job_;
  bool gap_pending_ = false;
  base::Instant due_{};
  // Held by unanswered reports. Reports must not overlap, because different servers could store them in any order.
  std::weak_ptr<void> unanswered_;
  std::shared_ptr<std::string> last_warning_ = std::make_shared<std::string>();
};

}  // namespace cantle::partc
