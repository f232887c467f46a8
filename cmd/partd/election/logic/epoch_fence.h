// EpochFence: the epochs that a replica has promised or seen, and the seal that makes a promise durable.
//
// Invariants
//   * floor() covers a seal from the moment it is requested, even if the write fails. Beacons always has that floor.
//   * A replica that starts with a damaged log is in doubt about its promise until a new seal is durable (R16).
#pragma once

#include <algorithm>
#include <optional>
#include <variant>

#include "cmd/partd/election/logic/outbox.h"

namespace cantle::proto::election {

class EpochFence {
 public:
  EpochFence(const Self& self, Beacons& beacons);

  // Notes that a leader record with this epoch exists.
  void observe(base::Instant now, model::Epoch epoch);
  // Whether a record requested at `sent` is too old to use. Logs once if the coordination service rolled back (S36).
  bool reject_record(model::Epoch epoch, base::Instant sent, Outbox& out);
  void seal(model::Epoch epoch, Outbox& out);
  // Returns false if this is not the answer to the pending seal.
  bool complete(base::Instant now, const Sealed& in, Outbox& out);

  model::Epoch floor() const { return std::max({promise_, requested_, highest_}); }
  model::Epoch promise() const { return promise_; }
  model::Epoch highest() const { return highest_; }
  bool sealing() const { return std::holds_alternative<Writing>(stage_); }
  // The earliest time for the next seal. A store that refuses writes fails at once, so retries need a delay.
  base::Instant retry_at() const { return sealing() ? base::Instant{} : std::get<Ready>(stage_).from; }
  bool in_doubt() const { return doubt_; }
  // The promise that ended the doubt.
  const std::optional<model::Epoch>& doubted() const { return doubted_; }

 private:
  struct Ready {
    base::Instant from;
  };
  struct Writing {};

  model::PartitionId partition_;
  Beacons* beacons_;
  std::variant<Ready, Writing> stage_;
  model::Epoch promise_, requested_;  // the newest durable seal and the last one requested
  model::Epoch highest_;              // of any record that was read or written, or whose leader sent a message
  base::Instant highest_at_;
  std::optional<model::Epoch> doubted_;
  bool doubt_;
  bool rollback_logged_ = false;
};

}  // namespace cantle::proto::election
