#include "cmd/partd/engine/superblock.h"

namespace cantle::store {

using base::ok;

base::Status Superblock::load_roots() {
  TRY_ASSIGN(roots_, Roots::read(env_.disk));
  if (const Root* root = roots_.newest()) catalog_.raise_highest(root->highest);
  return ok();
}

Root Superblock::next_root(const JournalPosition& head) const {
  Root root;
  root.generation = roots_.newest() == nullptr ? 1 : roots_.newest()->generation + 1;
  root.server = env_.identity.server.name;
  root.cluster = env_.identity.cluster;
  root.incarnation = env_.identity.incarnation;
  root.head = head;
  root.applied = catalog_.index_applied();
  root.oldest_segment = segments_.all().empty() ? root.head.segment : segments_.all().begin()->first;
  root.highest = catalog_.highest();
  return root;
}

void Superblock::fail_damaged(const base::Error& error) {
  if (health_.failed() || closing_damaged_) return;
  if (journal_.durable().sequence == 0) return health_.fail(error);  // still recovering
  closing_damaged_ = true;
  Root root = next_root(journal_.durable());
  if (checkpointing_) root.generation++;  // the one under way comes first
  env_.executor.run(
      Lane::background, [root, &disk = env_.disk] { (void)write_root(disk, root); },
      env_.lifetime.guard([this, error] { health_.fail(error); }));
}

}  // namespace cantle::store
