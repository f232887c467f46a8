#include "cmd/partd/push/push_replicas.h"

#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"

namespace cantle::partd {

using base::Code;

void PushReplicas::perform(push::Create& e) {
  // A copy whose split nobody remembers would be one that METADATA does not explain, once the split is aborted.
  if (!storage_.flush_state())
    return input_(push::Created{
        e.copy.partition, base::fail(Code::no_space, "cannot save the replica's state file; free some disk space")});
  if (storage_.saving_child(e.copy.partition))
    return input_(push::Created{e.copy.partition, base::fail(Code::overloaded, "waiting for the state file")});
  base::log(base::Level::notice, "begin",
            {{"table", e.table},
             {"partition", to_string(e.copy.partition)},
             {"assignment", to_string(e.copy.assignment)},
             {"interval", to_string(e.copy.interval)}});
  const auto partition = e.copy.partition;
  const auto done = [this, partition](base::Status s) {
    CRASH_POINT("partd.created");
    input_(push::Created{partition, std::move(s)});
  };
  store::TenureSpec spec{{partition, e.copy.assignment}, e.copy.table, e.copy.region, e.copy.interval};
  spec.expects_snapshot = e.expects_snapshot;
  spec.unverified = e.expects_snapshot;
  const auto begun = storage_.engine().tenures().create(spec, done);
  if (begun) return;
  if (begun.error().code == Code::exists) return input_(push::Created{partition, base::ok()});
  input_(push::Created{partition, base::fail(begun.error())});
}

void PushReplicas::perform(push::Divide& e) {
  base::log(base::Level::notice, "divide",
            {{"parent", to_string(e.parent)}, {"at", base::escape(e.point)}, {"attempt", to_string(e.attempt)}});
  const auto child = [](const push::Child& c) { return store::ChildSpec{c.partition, c.region, c.assignment}; };
  const auto done = [this, parent = e.parent](base::Status s) {
    CRASH_POINT("partd.divided");
    input_(push::Divided{parent, std::move(s)});
  };
  const auto point =
      storage_.engine().reshaper().divide(e.parent, e.attempt, e.point, child(e.low), child(e.high), done);
  if (!point) run_.fail(base::Error(point.error()).wrap("splitting partition " + to_string(e.parent)));
}

void PushReplicas::perform(push::Merge& e) {
  base::log(base::Level::notice, "merge",
            {{"low", to_string(e.low)},
             {"high", to_string(e.high)},
             {"target", to_string(e.target.partition)},
             {"attempt", to_string(e.attempt)}});
  const auto done = [this, target = e.target.partition](base::Status s) { input_(push::Merged{target, std::move(s)}); };
  const auto point = storage_.engine().reshaper().merge_ends(
      e.low, e.high, e.attempt, {e.target.partition, e.target.region, e.target.assignment}, done);
  if (!point)
    run_.fail(base::Error(point.error()).wrap("merging partitions " + to_string(e.low) + " and " + to_string(e.high)));
}

void PushReplicas::perform(push::SetAside& e) {
  base::log(base::Level::notice, "set-aside",
            {{"partition", to_string(e.partition)}, {"assignment", to_string(e.assignment)}});
  const auto done = [this, assignment = e.assignment](base::Status s) {
    CRASH_POINT("partd.set_aside");
    input_(push::SetAsideDone{assignment, std::move(s)});
  };
  if (const auto begun = storage_.engine().tenures().set_aside({e.partition, e.assignment}, true, done); !begun)
    input_(push::SetAsideDone{e.assignment, base::fail(begun.error())});
}

void PushReplicas::perform(push::Drop& e) {
  base::log(base::Level::notice, "drop",
            {{"partition", to_string(e.partition)}, {"assignment", to_string(e.assignment)}, {"why", e.why}});
  const auto done = [this, assignment = e.assignment](base::Status s) {
    CRASH_POINT("partd.dropped");
    input_(push::Dropped{assignment, std::move(s)});
  };
  if (const auto begun = storage_.engine().tenures().drop({e.partition, e.assignment}, done); !begun)
    input_(push::Dropped{e.assignment, base::fail(begun.error())});
}

void PushReplicas::perform(push::Index& e) {
  storage_.engine().drain(lifetime_.guard([this, table = e.table, txnseq = e.txnseq](const base::Status& s) {
    if (s) input_(push::Indexed{table, txnseq});
  }));
}

void PushReplicas::perform(push::SetLive& e) { storage_.page().set_confirmed({e.own, e.target}, e.point); }

void PushReplicas::perform(push::ForgetLive& e) { storage_.page().forget({e.own, e.target}); }

void PushReplicas::perform(push::MarkWhole& e) {
  auto done = [this, partition = e.partition](const base::Status& s) {
    input_(push::FillSeen{partition, storage_.identity().server});  // replpush may now pass on its horizon
    if (!s)
      base::log(base::Level::warn, "mark-whole", {{"error", to_string(s.error())}});  // the next start heals again
  };
  if (auto begun = storage_.engine().tenures().mark_whole({e.partition, e.assignment}, done); !begun) done(begun);
}

}  // namespace cantle::partd
