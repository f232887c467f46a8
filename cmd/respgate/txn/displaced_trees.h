// Finds the records of the trees that a run deletes or overwrites, so that its commit can free them.
//
// This is best effort: the sweeper frees large or damaged trees, and the trees of keys that the run never read.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

struct DisplacedTree {
  const std::string* head_key = nullptr;  // in Workspace::slots
  TreeId tree = 0;
};

// Call it before the values are saved. A tree that has moved to another key is not displaced.
std::vector<DisplacedTree> displaced_trees(const Workspace& run);

// Passes each tree's deletes, with a check of its head, to `accept` until that returns false.
// Returns whether every tree was accepted. Throws RunStopped.
bool free_trees(Workspace& run, std::span<const DisplacedTree> trees,
                const std::function<bool(std::vector<model::TxnOp>)>& accept);

}  // namespace cantle::respgate
