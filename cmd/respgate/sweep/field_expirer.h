// FieldExpirer: removes expired hash fields in the background, so that they have events and free their space.
//
// It polls the first bytes of the schedule's shards, and runs the transactions of field_expiry.h on those that are due.
// Its work therefore depends on what expires, and not on the size of the table. Commands hide expired fields
// themselves, so a delay here gives no wrong result.
//
// It starts when a client's command shows a table with redis_format 4. It uses the gateway's own credentials or, if
// the servers refuse those, the token of the latest writer.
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

  void notice(const Table& table) {
    if (!own_session_) start_if_needed(table);
  }
  // The servers have accepted this token for a write.
  void offer(std::string_view token) {
    if (writer_token_ != token) writer_token_ = token;
  }

 private:
  struct Shard {
    int64_t due_ms = 0;  // on the servers' clock; 0: nothing is scheduled
    base::Instant rest_until{};
    ExpiryStep step = ExpiryStep::batch;
    bool polling = false, running = false;
  };

  void start_if_needed(const Table& table);
  std::optional<Table> table();
  void tick();
  void read_state(const Table& table);
  void poll(const Table& table);
  void poll_shards(const Table& table, const std::vector<size_t>& shards);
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
  size_t running_ = 0, next_shard_ = 0;
  int64_t clock_offset_ms_ = 0;  // the servers' clock minus the gateway's
  bool borrows_token_ = false, reading_state_ = false, schedule_used_ = false;
  base::Instant state_at_{}, poll_at_{}, paused_until_{};
  io::LogGate failure_log_{std::chrono::minutes(1)};
  io::Timer timer_{parts_.loop, [this] { tick(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
