// Placement: the server that should lead each hash slot of a table. It follows the map, not elections.
#pragma once

#include <string>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::respgate {

struct Placement {
  struct Run {
    uint16_t first_slot = 0, server = 0;  // an index into `servers`
    CANTLE_FIELDS(first_slot, server)
    friend bool operator==(const Run&, const Run&) = default;
  };

  model::TxnSeq txnseq{};
  std::vector<std::string> servers{};  // sorted
  std::vector<Run> runs{};             // sorted; empty if the table has no hash slots
  CANTLE_FIELDS(txnseq, servers, runs)
  friend bool operator==(const Placement&, const Placement&) = default;

  static Placement of(const model::Metadata& map);
  // Takes `other` if it is newer and moves a slot. Other changes of the map then cost no write.
  void follow(const Placement& other);
};

}  // namespace cantle::respgate
