// Collection: decides when one replica may erase its tombstones (lib/design/replication.md, "Tombstones").
//
// Push tables. A round aims at the newest tombstone that is older than the grace period. Each replica
//   1. stores that version as its floor, and accepts no new write at or below it;
//   2. verifies that every peer has its rows up to the floor, or newer versions;
//   3. stores the version as its horizon once all replicas have verified, and drops late records at or below it;
//   4. erases tombstones once all replicas have stored the horizon.
// Quorum tables. The log orders all writes, so a replica acts alone: it notes its applied LSN, and one grace period
// later erases the tombstones up to it.
// While it has many tombstones, it does the same with a short grace period and a mark that is kept only in memory.
//
// Use
//   for (auto& e : collection.step(view, input)) perform(e);   // answer each effect once, with Failed on any error
// An instance is valid for one set of replicas, all available, while the local one is intact. Otherwise discard it
// along with its outstanding answers; only model::TombstoneState has to survive.
//
// Invariants (push tables)
//   * horizon <= verified <= floor, and the horizon never passes any replica's verified version.
//   * A tombstone is erased only at or below the durable horizon of every replica.
//   * Clocks decide when a round starts; safety does not depend on them.
#pragma once

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/horizon.h"

namespace cantle::proto::tombstones {

struct View {
  base::Instant now;
  base::WallMs wall = 0;
  base::Duration grace{};
  bool has_tombstones = false;
  model::Version floor, horizon;  // durable; for the whole partition
  model::Lsn applied, mark;       // quorum tables
  base::WallMs mark_ms = 0;
  std::optional<base::Duration> early_grace{};  // set while a quorum replica should collect early
  std::optional<model::Lsn> oldest_stamp{};     // early collection keeps later tombstones
};

struct Tick {};
struct Asked {
  model::Version target;
};  // by a peer
struct Stored {};
struct Scanned {
  std::vector<model::RowVersion> rows;
  std::string next;  // empty: the last page
};
struct Synced {
  size_t peer = 0;
  model::HorizonSyncReply reply;
};
struct Failed {};
using Input = std::variant<Tick, Asked, Stored, Scanned, Synced, Failed>;

struct StoreFloor {
  model::Version version;
};
struct StoreHorizon {
  model::Version version;
};
struct StoreMark {
  model::Lsn lsn;
  base::WallMs wall = 0;
};
// Reads one page of the replica.
struct Scan {
  enum class Purpose : uint8_t { find, verify, erase } purpose = Purpose::find;
  model::Version after, through;
  std::string from;
  bool early = false;  // the tombstones of expired records get no grace period of their own
  bool selects(const model::Version& version, bool deleted) const {
    return version > after && version <= through && (deleted || purpose == Purpose::verify);
  }
};
struct Sync {
  size_t peer = 0;
  model::Version target;
  std::vector<model::RowVersion> rows;
};
using Effect = std::variant<StoreFloor, StoreHorizon, StoreMark, Scan, Sync>;
using Effects = std::vector<Effect>;

class Collection {
 public:
  Collection(bool quorum, size_t peers, base::Instant now) : quorum_(quorum), peers_(peers), created_(now) {}

  Effects step(const View& view, const Input& input);
  // For the reply to a peer.
  model::Version verified(const View& view) const { return std::max(verified_, view.horizon); }
  bool in_round() const { return target_ > erased_; }

 private:
  void scanned(const View& view, const Scanned& page, Effects& out);
  void page_done();
  void plan_push(const View& view, Effects& out);
  void plan_quorum(const View& view, Effects& out);
  void plan_early(const View& view);
  void sync(const std::vector<model::RowVersion>& rows, Effects& out) const;
  bool search_due(const View& view) const;

  bool quorum_;
  std::vector<model::HorizonSyncReply> peers_;  // the last reply of each
  base::Instant created_;
  std::optional<base::Instant> searched_;
  base::Instant retry_at_, poll_at_;
  model::Version found_, target_, verified_, erased_;
  std::optional<Scan> scan_;               // the current page of a pass
  std::string next_;                       // where the following page starts
  std::optional<base::Instant> early_at_;  // when the tombstones up to early_mark_ may be erased
  model::Lsn early_mark_;
  size_t unanswered_ = 0;
  bool failed_ = false;  // one of the effects that are being answered
};

}  // namespace cantle::proto::tombstones
