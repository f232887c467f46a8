// FieldExpirer: removes expired hash fields in the background, so that they have events and free their space.
//
// It polls the first bytes of the schedule's shards, and runs the transactions of field_expiry.h on those that are due.
// A shard that this gateway has written is polled soon, and the others rarely, in case their writer has stopped. Its
// work therefore depends on what expires, and not on the size of the table. Commands hide expired fields themselves, so
// a delay here gives no wrong result.
//
// Deleting a hash leaves its entry in the schedule, where it counts towards max_bytes. So a gateway that adds entries
// also prunes the schedule, in passes that take a small share of its time.
//
// It starts when a client's command shows a table with redis_format 4. It uses the gateway's own credentials or, if
// the servers refuse those, the token of the latest writer. While they accept its own, it lends that client to the
// gateway's other periodic reads, so that these do not count towards max_rate either.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/server/executor.h"
#include "cmd/respgate/shared/settings.h"
#include "cmd/respgate/sweep/field_expiry.h"
#include "lib/common/io/log_gate.h"
#include "lib/common/io/timer.h"

namespace cantle::respgate {

class FieldExpirer {
 public:
  struct Parts {
    io::Loop& loop;
    gateway::Discovery discovery;
    Executor& executor;
    gateway::Sessions& sessions;
    SharedSettings& settings;
  };

  FieldExpirer(Parts parts, std::string table, std::string own_token, base::Duration timeout);
  ~FieldExpirer() { share_own_client(false); }

  void notice(const Table& table) {
    if (!own_session_) start_if_needed(table);
  }
  // The servers have accepted this token for a write.
  void offer(std::string_view token) {
    if (writer_token_ != token) writer_token_ = token;
  }
  // This gateway has committed a write of the stored key.
  void written(std::string_view key);
  // Requests an early pass of pruning, because space is short or many keys were deleted.
  void hurry() { hurried_ = true; }

 private:
  struct Shard {
    int64_t due_ms = 0;  // on the servers' clock; 0: nothing is scheduled
    base::Instant rest_until{};
    ExpiryStep step = ExpiryStep::batch;
    std::optional<Schedule::Visit> pruned_to{};  // set until the current pass has finished this shard
    bool outdated = false, polling = false, running = false;
  };

  void start_if_needed(const Table& table);
  std::optional<Table> table();
  void tick();
  void read_state(const Table& table);
  void share_own_client(bool accepted);
  void poll_outdated(const Table& table);
  void poll_all(const Table& table);
  void poll_shards(const Table& table, const std::vector<size_t>& shards, bool all);
  void start_pruning();
  void prune(const Table& table, size_t index);
  void end_pruning();
  void start_steps();
  void run_step(const Table& table, size_t index);
  void end_step(size_t index, const Outcome& outcome);
  void failed(const base::Error& error);

  const Parts parts_;
  const std::string table_name_, own_token_;
  const base::Duration timeout_;
  std::optional<gateway::Session> own_session_;
  client::MapPtr noticed_map_;
  std::optional<std::string> writer_token_;
  std::array<Shard, kScheduleShards> shards_{};
  size_t running_ = 0, next_shard_ = 0, pruning_ = 0;  // the last counts shards
  int64_t clock_offset_ms_ = 0;                        // the servers' clock minus the gateway's
  bool borrows_token_ = false, reading_state_ = false, schedule_used_ = false;
  bool schedule_written_ = false, hurried_ = false;  // since the start of the last pass
  base::Instant state_at_{}, poll_at_{}, paused_until_{};
  base::Instant pass_began_{}, regular_pass_at_{}, early_pass_at_{};
  io::LogGate failure_log_{std::chrono::minutes(1)};
  io::Timer timer_{parts_.loop, [this] { tick(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
