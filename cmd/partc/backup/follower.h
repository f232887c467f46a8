// Follower: the main loop of an archive and of a mirror. It finds the tables, has each one copied, and passes their
// changes to a Destination at regular instants, also while a copy is being made.
//
// It keeps no state of its own. After a crash or a failure, a new one resumes from the last stored segment.
#pragma once

#include "cmd/partc/backup/capture.h"
#include "cmd/partc/jobs.h"

namespace cantle::backup {

class Destination {
 public:
  virtual ~Destination() = default;
  virtual uint64_t next_number() const = 0;
  // `base` is null for a table that has no copy yet, or whose changes were lost.
  virtual bool needs_copy(const model::Metadata& map, const SegmentTable* base) = 0;
  // Copies the table's current records and describes the copy. Must call `tick` often.
  virtual base::Result<SegmentTable> copy(const client::MapPtr& map, const Tick& tick) = 0;
  virtual base::Status store(Cut& cut) = 0;
};

class Follower {
 public:
  struct Options {
    std::vector<std::string> tables;  // empty: all
    base::Duration interval{}, timeout{};
    std::string scratch_directory;
    bool skip_standbys = false;
    Tick poll = base::ok;  // called often; an error ends the follower
  };
  // The tool is connected.
  Follower(partc::Tool& source, client::Client& client, Destination& destination, partc::Job& job, Options options);

  base::Status resume(const Segment& last);
  // Copies the tables that need it, then stores an instant.
  base::Status catch_up();
  // Stores an instant that is later than this call.
  base::Status store_instant();
  // Returns only with an error.
  base::Status run();
  std::vector<client::MapPtr> tables() const { return capture_.included_maps(); }

 private:
  base::Result<std::vector<client::MapPtr>> discover();
  base::Status copy_tables();
  base::Status copy(const client::MapPtr& map);
  base::Status cut();
  base::Status tick();
  void note(const std::string& subject, const base::Status& status);

  partc::Tool& source_;
  Destination& destination_;
  partc::Job& job_;
  Options options_;
  Capture capture_;
  base::Status failure_ = base::ok();  // of the destination or of `poll`
  std::map<std::string, base::Error> problems_;
  std::set<std::string> stored_;  // the tables in the last stored segment
  base::Instant cut_at_{}, poll_at_{};
};

// For the command line. check_tables() catches typing errors; a table that is dropped later is no error.
base::Result<base::Duration> parse_interval(const std::string& text);
base::Status check_tables(partc::Tool& tool, const std::vector<std::string>& tables, const char* subcommand);

// Runs `session` again after every error that may pass, such as a full disk or an unreachable cluster.
base::Status keep_running(partc::Tool& tool, const std::function<base::Status()>& session);

}  // namespace cantle::backup
