// The effects that the state machines of push and quorum tables have in common.
#pragma once

#include <string>

#include "lib/common/base/log.h"
#include "lib/common/model/ids.h"

namespace cantle::proto::reconcile {

// A partition that results from a split or merge.
struct Child {
  model::PartitionId partition;
  model::AssignmentId assignment;  // none if it does not continue from a replica on this server
  model::Region region;
  bool operator==(const Child&) const = default;
};
// Moves a replica to the trash. The driver reports the result.
struct Drop {
  model::PartitionId partition;
  model::AssignmentId assignment;
  std::string why;  // for the log
};
// Writes observed/<server>: what this map asked of the server is done and durable.
struct PublishObserved {
  std::string table;
  model::TxnSeq txnseq;
};
// Writes a log line.
struct Say {
  base::Level level = base::Level::warn;
  std::string what, text;
};
// Exits with status 78, because the data directory is not the one that the map expects.
struct Exit {
  std::string text;
};

}  // namespace cantle::proto::reconcile
