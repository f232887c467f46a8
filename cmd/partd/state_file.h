// StateFile: what a partd must remember beside the store: the file `partd` in the data directory, plain lines.
//
//   instance: <32 hex digits>                     which directory this is, drawn at the first start
//   seen: <table uuid> <txnseq>                   a map of this table was acted on (S36)
//   quorum-seen: <table uuid> <txnseq>            likewise of a quorum table: every copy that it asked for was durable
//   child: <partition> <parent> <attempt>         begun as the child of a split (push_types.h, ChildOf)
//   restored: yes                                 the directory was stale, and its push replicas are not yet repaired
//   rolled-back: <wall ms>                        when the directory was last found stale
//   uncompressed: <table uuid>                    the table has compression=none; recovery runs before maps are read
//   recovered: <incarnation> <sequence>           where the journal ended when that process started after a crash
//
// Written whole, aside, synced and renamed. Threads: one.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/common/base/random.h"
#include "lib/common/base/result.h"
#include "cmd/partd/push/logic/push_types.h"
#include "lib/store/disk/disk.h"

namespace cantle::partd {

struct StateFile {
  std::string instance;
  std::map<model::TableUuid, model::TxnSeq> seen;
  std::map<model::TableUuid, model::TxnSeq> quorum_seen;
  std::vector<proto::push::ChildOf> children;
  bool restored = false;
  uint64_t rolled_back_ms = 0;
  std::set<model::TableUuid> uncompressed{};
  std::map<model::Incarnation, uint64_t> recovered{};

  // Made anew, durably, where there is none. identity: it cannot be read.
  static base::Result<StateFile> load(store::Disk& disk, base::Random& random);
  base::Status save(store::Disk& disk) const;
};

}  // namespace cantle::partd
