// What a mirror does with a table whose changes it is not following.
//
// Invariants
//   * Without approval, records in the standby are overwritten only by later ones of the same table and timeline.
//   * A complete copy is never overwritten in place, so it stays promotable.
#pragma once

#include <cstdint>
#include <string_view>

namespace cantle::proto::mirror {

// The primary's table, compared with the one that the standby's copy came from.
enum class Source : uint8_t {
  unknown,  // no earlier copy is recorded
  same,
  diverged,  // it is on another timeline, or went back in time
  recreated,
  dropped,
  vanished,  // missing, but never dropped
  unselected,
};

// The standby's table.
enum class Copy : uint8_t {
  none,     // missing or empty
  partial,  // the mirror's, but at no known instant
  complete,
  opened,
  foreign,
};

struct TableFacts {
  Source source = Source::unknown;
  Copy copy = Copy::none;
  bool push = false, fenced = false;  // of the primary's table
  bool approved = false;              // named in partc mirror resync
};

enum class Action : uint8_t {
  copy,    // write the differences directly
  resync,  // stage the differences, and store them with the next instant
  leave,   // do not touch the standby's table
};
struct TableDecision {
  Action action = Action::leave;
  std::string_view reason{};  // for `leave`; see cmd/partc-backup/backup/logic/omission.h
};
TableDecision decide(const TableFacts& facts);

// False if it is intended that the standby lacks a table for this reason.
bool is_loss(std::string_view reason);

}  // namespace cantle::proto::mirror
