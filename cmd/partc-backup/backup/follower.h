// Follower: the main loop of an archive and of a mirror. It finds the tables, has each one copied, and passes their
// changes to a Destination at regular instants.
//
// Instants continue while a followed table gets a new base. They wait for the copy of a table whose changes were lost.
// They wait for a new table for a limited time, and then name it as omitted.
//
// It keeps no state of its own. After a crash or a failure, a new one resumes from the last stored segment.
#pragma once

#include <set>

#include "cmd/partc-backup/backup/capture.h"
#include "cmd/partc-backup/jobs.h"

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
  // Called for a table that is not followed, before copy(). Returns the reason to leave it out (logic/omission.h), or
  // an empty string. The flag says that its feed ended because the table went back in time.
  virtual base::Result<std::string> refusal(const client::MapPtr&, bool) { return std::string(); }
  // Background work, between instants and copies of run(). Must call the tick often. An error is the job's problem.
  virtual base::Status maintain(const Tick&) { return base::ok(); }
  // An error if the last stored instant needs an operator.
  virtual base::Status problem() const { return base::ok(); }
  // Frees the state of tables that the source no longer has. Never called during a copy.
  virtual void forget_unlisted(const partc::Catalog&) {}
};

class Follower {
 public:
  struct Options {
    std::vector<std::string> tables;  // empty: all
    base::Duration interval{}, timeout{};
    std::string scratch_directory;
    bool lists_all_tables = false;  // segments name unselected tables, and are stored even if they include none
    Tick poll = base::ok;           // called often; an error ends the follower
  };
  // The tool is connected.
  Follower(partc::Tool& source, client::Client& client, Destination& destination, partc::Job& job, Options options);

  base::Status resume(const Segment& last);
  // Copies the tables that need it, then stores an instant that is later than this call. If a table fails or is
  // refused, the others may still have advanced.
  base::Status catch_up();
  // The same without copying. It fails if a table needs a copy.
  base::Status store_instant();
  // Returns only with an error.
  base::Status run();
  std::vector<client::MapPtr> tables() const { return capture_.included_maps(); }

 private:
  void warn_of_absent_tables();
  base::Status copy_tables();
  base::Status copy(const client::MapPtr& map);
  bool held();
  bool must_copy() const;
  base::Status cut();
  base::Status tick();
  void note(const std::string& subject, const base::Status& status);

  partc::Tool& source_;
  Destination& destination_;
  partc::Job& job_;
  Options options_;
  Capture capture_;
  base::Status failure_ = base::ok();  // of the destination or of `poll`
  base::Status incomplete_;            // what the last stored instant lacks
  std::map<std::string, base::Error> problems_;
  std::set<model::TableUuid> stored_;             // the followed tables in the last stored segment
  std::map<model::TableUuid, base::Error> lost_;  // why feeds ended
  std::set<std::string> failed_;                  // in the last round of copies
  std::set<std::string> absent_;                  // selected tables that do not exist
  std::optional<base::Instant> held_since_;       // instants are waiting for a copy
  base::Instant cut_at_{}, poll_at_{};
};

// For the command line. check_tables() catches typing errors; a table that is dropped later is no error.
base::Result<base::Duration> parse_interval(const std::string& text);
base::Status check_tables(partc::Tool& tool, const std::vector<std::string>& tables, const char* subcommand);

// Runs `session` again after every error that may pass, such as a full disk or an unreachable cluster.
base::Status keep_running(partc::Tool& tool, const std::function<base::Status()>& session);

}  // namespace cantle::backup
