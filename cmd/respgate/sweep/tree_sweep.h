// TreeSweep: deletes the unreachable pages of one tree, and its owner record if the tree has no head.
//
// It is safe beside writers and other sweepers; test/models/page_sweep_test.cc checks these rules:
//   * Only pages that were listed before it starts are deleted.
//   * It gives the owner a new version before the read of the head that decides. That aborts every writer that has
//     staged one of the listed pages, and fails on a table that a restore or mirror is filling.
//   * A tree without a head needs no such write, which a full server would refuse. Deleting its owner has the same
//     effects, provided that the delete checks the head.
//   * Every delete checks that the owner is unchanged, or still absent.
//
// A load writes pages, owner and head in any order. So the owner is read, and records are deleted, only while no load
// is in progress. A load that starts and ends in between has rewritten the owner.
//
// It writes nothing to a tree without garbage.
#pragma once

#include <string>
#include <vector>

#include "cmd/respgate/sweep/logic/page_marks.h"
#include "lib/client/client.h"
#include "lib/client/txn/logic/contention.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/redis/page_records.h"

namespace cantle::respgate {

class TreeSweep {
 public:
  struct Target {
    client::Client& client;
    const std::string& table;
    base::Duration timeout;
    uint64_t& deleted;  // counts page records
  };

  // `done` is called from the loop, and may destroy the object. conflict: writers kept the tree busy.
  // cancelled: a load is in progress.
  TreeSweep(const Target& target, TreeId tree, PageMarks listed, client::Done<base::Nothing> done);

 private:
  void read_owner();
  void read_head();
  void examine(const model::TxnValue& head);
  void walk();
  void retry_walk();
  void release_head();
  void fence();
  void delete_owner(const model::TxnValue& head);
  void delete_pages(PageMarks::Records::const_iterator from);
  void finish(const base::Status& status);

  model::TxnOp operation(model::TxnOpKind kind, std::string key) const;
  model::TxnOp check_absent(const std::string& key) const;
  std::vector<model::TxnOp> delete_checks() const;
  void send(std::vector<model::TxnOp> ops, const std::function<void(model::TxnReply&)>& next,
            std::optional<model::Reservation> reservation = {});

  const Target target_;
  const TreeId tree_;
  PageMarks marks_;
  const client::Done<base::Nothing> done_;
  model::TxnValue owner_;  // its value is the head's key
  model::Version head_version_;
  std::optional<model::Version> broken_head_;  // whose walk found a wrong page
  PageReads reads_;
  client::Contention contention_;
  size_t attempts_ = 0;
  bool key_busy_ = false;  // another value at the head's key keeps changing, so the head cannot be checked
  bool fenced_ = false, reserved_ = false, complete_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
