// Job: reports the progress of a backup, archive or mirror to the cluster, for zkctl status and the metrics. It does
// nothing without --job.
#pragma once

#include "lib/control/model/job.h"
#include "lib/control/partc/command_line.h"

namespace cantle::partc {

class Job {
 public:
  static base::Result<Job> open(const JobFlags& flags, const char* kind);

  // `lag`: how long after the instant its state was stored.
  void reached(uint64_t instant_ms, base::Duration lag);
  // The gap gets the time of the next instant, because this host's clock may be wrong.
  void gap() { gap_pending_ = true; }
  void set_problem(const std::string& text);
  // The tables that a mirror keeps current. Reports to any cluster but that of `standby` list none.
  void set_standby(const Tool& standby, std::vector<std::string> tables);

  // Reports the end of a run. Returns `result` if it is an error, and otherwise any failure to report.
  base::Status finish(Tool& tool, base::Status result);
  // Fails once a cluster has refused a report for a reason that a retry cannot fix.
  base::Status check() const { return outcomes_->refusal; }

  // Waits for the answer. The tool may have failed to connect.
  void report(Tool& tool);
  // Does not wait. The tools are connected.
  void report_if_due(std::initializer_list<Tool*> tools);

 private:
  struct Outcomes {
    std::string last_warning{};
    base::Status refusal = base::ok();
  };

  base::Status deliver(Tool& tool);
  void send(Tool& tool, client::Client& client, const std::function<void(base::Status)>& done);

  model::Job job_;
  std::string standby_site_;
  bool gap_pending_ = false;
  base::Instant due_{};
  // Held by unanswered reports. Reports must not overlap, because different servers could store them in any order.
  std::weak_ptr<void> unanswered_;
  std::shared_ptr<Outcomes> outcomes_ = std::make_shared<Outcomes>();
};

}  // namespace cantle::partc
