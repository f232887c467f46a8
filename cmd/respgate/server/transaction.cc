#include "cmd/respgate/server/transaction.h"

#include <algorithm>
#include <set>

#include "cmd/respgate/txn/commit_ops.h"
#include "cmd/respgate/txn/errors.h"
#include "cmd/respgate/txn/logic/value_predictor.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/messages/limit_messages.h"

namespace cantle::respgate {

namespace {

// A group takes no further unit once it has reached one of these.
constexpr size_t kGroupMemory = size_t{16} << 20;
constexpr std::chrono::milliseconds kGroupTime{500};

constexpr uint8_t kUnitTimeoutsMax = 3;
constexpr uint64_t kReservedConflictsMax = 6;  // servers may ignore reservations

bool exceeds_one_request(const std::vector<model::TxnOp>& ops) {
  size_t bytes = 0;
  for (const auto& op : ops) bytes += model::txn_op_bytes(op);
  return ops.size() > model::kTxnKeysMax || bytes > model::kTxnBytesMax;
}

// Counts the arguments first, because listing the keys copies them.
bool names_many_keys(const Unit* unit) {
  size_t arguments = 0;
  for (const auto& step : unit->steps) arguments += step.args.size();
  return arguments > model::kTxnKeysMax && declared_keys(*unit).size() > model::kTxnKeysMax;
}

bool only_deletes_keys(const Unit& unit) {
  return std::ranges::all_of(unit.steps, [](const Step& step) {
    return step.ready || step.command->has(Command::read) || step.command->has(Command::deletes);
  });
}

// Any other error may be the result of a wrong prediction.
bool is_outage(const base::Error& error) {
  return error.code == base::Code::outcome_unknown || (is_try_again(error) && error.code != base::Code::read_only);
}

// If a lone command neither reads nor sets its key's TTL, its commit can keep the TTL instead of checking the predicted
// one. That makes it a compare-and-swap, which costs less than a transaction.
void skip_expiry_check(const Unit& unit, std::vector<model::TxnOp>& ops) {
  if (ops.size() != 2 || ops[1].op != model::TxnOpKind::check || !ops[1].expires_ms || ops[0].key != ops[1].key) return;
  if (unit.exec || unit.steps.size() != 1 || !unit.steps[0].command->has(Command::keeps_ttl)) return;
  ops[0].keep_ttl = ops[0].op == model::TxnOpKind::put;
  ops[1].expires_ms.reset();
}

class Transaction {
 public:
  Transaction(Store& store, std::vector<Unit*> units, TxnTraits& traits)
      : store_(store), traits_(traits), reads_(store), units_(std::move(units)) {
    reads_.allow_trials();
    if (std::ranges::none_of(units_, [](const Unit* unit) { return may_write(*unit); })) return;
    // The other units then run again without the cancelled ones, unless the commit may have been applied.
    store.retry_check = retry_check_ = std::make_shared<const client::RetryCheck>(
        [this](base::Duration elapsed) { return refuse_retries(units_, elapsed) == 0; });
    reads_.expect_writes(traits.contended);
    // WATCH compares versions.
    if (std::ranges::all_of(units_, [](const Unit* unit) { return unit->watched.empty(); }))
      reads_.use_predictor(store.predictor());
  }

  std::vector<std::string> run() {
    for (drop_cancelled(); !units_.empty(); drop_cancelled()) {
      attempt();
      // Only now, or a sweep could come before the commit.
      for (const auto& garbage : std::exchange(garbage_, {})) store_.note_garbage(garbage);
    }
    reads_.clear();
    return std::move(written_);
  }

 private:
  struct Ran {
    Unit* unit = nullptr;
    bool needs_commit = false;  // it wrote, or read a write of the group
  };
  struct RunResult {
    std::vector<model::TxnOp> ops{};
    std::vector<std::string> written{};
    std::optional<Stop> stop{};
    bool wrote = false, left_garbage = false;
  };
  struct Check {
    size_t index = 0;                    // in the commit
    std::string key{};                   // empty if unknown
    std::optional<std::string> stamp{};  // of a watched key that was absent
  };

  void drop_cancelled() {
    for (auto* unit : units_)
      if (is_cancelled(unit))
        fail_unit(*unit,
                  "TRYAGAIN the command was cancelled because the client closed its side of the connection; keep it "
                  "open until the reply");
    std::erase_if(units_, is_cancelled);
  }

  void attempt() {
    auto result = run_once();
    if (reads_.is_trial() && (!result.stop || result.stop->cause == Stop::Cause::refused)) return reads_.end_trial();
    if (reads_.used_prediction() && (result.stop ? !is_outage(result.stop->error) : waits_on_prediction()))
      return mispredicted();
    if (result.stop) return stopped(*result.stop);
    if (std::ranges::any_of(units_, is_cancelled)) return reads_.refresh();
    if (!result.ops.empty() && !commit(std::move(result.ops), result.written.size())) return;
    written_ = std::move(result.written);
    for (const auto& ran : ran_) {
      ran.unit->finished = true;
      ran.unit->wrote = result.wrote;
      ran.unit->left_garbage = result.left_garbage;
    }
    units_.clear();
  }

  // The workspace is freed before the commit, which needs memory of its own.
  RunResult run_once() {
    Workspace workspace(store_, reads_, units_.size() == 1);
    RunResult result;
    try {
      run_units(workspace);
      if (!reads_.is_trial()) result.ops = commit_ops(workspace);
      for (const auto& [key, slot] : workspace.slots)
        if (slot.written) result.written.push_back(key);
    } catch (const RunStopped&) {
      result.stop = workspace.stopped().value_or(Stop());
    }
    result.wrote = workspace.write_uses > 0 || workspace.deleted_directly;
    result.left_garbage = workspace.left_garbage || workspace.deleted_directly;
    garbage_ = std::move(workspace.garbage);
    if (workspace.deleted_directly) garbage_.push_back({});
    traits_.large = traits_.large || workspace.is_large();
    return result;
  }

  void mark_large() {
    store_.use_large_deadline();
    traits_.large = true;
  }

  void run_units(Workspace& workspace) {
    ran_.clear();
    running_.reset();
    if (std::ranges::any_of(units_, names_many_keys)) mark_large();
    prefetch_units(units_, workspace);
    const auto end = store_.now() + kGroupTime;
    std::set<uint64_t> blocked;
    for (size_t i = 0, reply_bytes = 0; i < units_.size(); ++i) {
      auto& unit = *units_[i];
      if (blocked.contains(unit.client)) continue;
      running_ = i;
      const auto write_uses = workspace.write_uses;
      run_unit(unit, workspace);
      ran_.push_back({&unit, workspace.write_uses != write_uses || !unit.watched.empty()});
      if (unit.wait) blocked.insert(unit.client);
      reply_bytes += unit.reply.bytes();
      if (reply_bytes > kGroupReplyBytes || workspace.memory() > kGroupMemory || store_.now() > end)
        units_.resize(i + 1);
    }
    running_.reset();
  }

  // False: it has either failed some units or prepared the next run.
  bool commit(std::vector<model::TxnOp> ops, size_t redis_keys) {
    if (units_.size() == 1) skip_expiry_check(*units_[0], ops);
    const bool large = exceeds_one_request(ops);
    if (large) mark_large();
    std::vector<Check> checks;
    for (size_t i = 0; i < ops.size(); ++i)
      if (!model::is_write(ops[i].op) && !model::is_range_check(ops[i]) && (!large || ops[i].stamp))
        checks.push_back({i, ops[i].key, ops[i].stamp});
    const bool writes = std::ranges::any_of(ops, model::is_write, &model::TxnOp::op);
    auto* predictor = store_.predictor();
    auto changes = ValuePredictor::changes_of(std::span(ops).first(predictor != nullptr ? redis_keys : 0));
    const auto sent_at = store_.now();
    auto reply = reads_.commit(std::move(ops), first_producer() == ran_.end());
    if (reply && reply->committed) {
      if (predictor == nullptr) return true;
      predictor->note_commit(std::move(changes), reply->ttl_from_ms);
      predictor->right_runs += reads_.used_prediction();
      return true;
    }
    refuse_retries(units_, store_.now() - sent_at);  // the conflict may be with the client's own later write
    const auto failed = std::ranges::find_if(checks, [&](const Check& c) { return reply && reply->failed == c.index; });
    if (reads_.used_prediction() && (reply || !is_outage(reply.error())))
      mispredicted();
    else if (reply)
      conflicted(failed != checks.end() ? *failed : Check(), std::move(reply->current));
    else if (writes && reply.error().code == base::Code::outcome_unknown)
      unknown_outcome(reply.error());
    else
      request_failed(reply.error());
    return false;
  }

  // A blocked client needs the versions of the keys that exist.
  bool waits_on_prediction() const {
    const auto predicted = [](const auto& seen) { return seen.second && seen.second->none(); };
    return std::ranges::any_of(
        ran_, [&](const Ran& ran) { return ran.unit->wait && std::ranges::any_of(ran.unit->wait->seen, predicted); });
  }

  // The next run reads its keys.
  void mispredicted() {
    if (auto* predictor = store_.predictor()) ++predictor->wrong_runs;
    reads_.refresh();
  }

  // There is no backoff: a conflict means that another writer succeeded, and waiting would let it win again.
  void conflicted(const Check& check, std::optional<model::TxnValue> current) {
    if (check.stamp) return break_watches(check);
    traits_.conflicted = true;
    reads_.allow_trials();
    // A smaller group helps only if this one took too long for its reservation.
    const auto tolerated = reads_.reservation_covers_run() ? kReservedConflictsMax : client::kConflictsBeforeReserving;
    current ? reads_.conflict(check.key, std::move(*current)) : reads_.conflict();
    // Reads and writes share a commit only until that causes a conflict.
    const auto other_kind = std::ranges::find_if(
        units_, [writes = may_write(*units_[0])](const Unit* unit) { return may_write(*unit) != writes; });
    if (other_kind != units_.end())
      keep_first(static_cast<size_t>(other_kind - units_.begin()));
    else if (reads_.conflicts() > tolerated && units_.size() > 1)
      keep_first(units_.size() / 2);
  }

  // No stored key is in the state that replaces the watched one.
  void break_watches(const Check& check) {
    for (auto* unit : units_)
      if (const auto watch = unit->watched.find(check.key);
          watch != unit->watched.end() && watch->second.stamp == check.stamp)
        unit->watched = Snapshot{{check.key, {.found = true}}};
    reads_.refresh();
  }

  void stopped(const Stop& stop) {
    if (stop.cause == Stop::Cause::stale) return conflicted({}, {});
    if (stop.cause == Stop::Cause::request) return request_failed(stop.error);
    refused(stop.error);
  }

  void refused(const base::Error& error) {
    if (units_.size() > 1) return keep_first(std::max<size_t>(running_.value_or(units_.size() / 2), 1));
    std::vector<model::TxnOp> checks;
    if (!reads_.is_snapshot() && !reads_.is_trial() && reads_.used_keys() <= model::kTxnKeysMax)
      reads_.add_checks(checks);
    if (!checks.empty())
      if (const auto reply = reads_.commit(std::move(checks)); reply && !reply->committed) return conflicted({}, {});
    fail(*units_[0], error);
    units_.clear();
  }

  // After a timeout, halving the group would take another timeout per step, so it probes each unit's keys instead.
  void request_failed(const base::Error& error) {
    if (std::ranges::any_of(units_, is_cancelled)) return reads_.refresh();
    if (model::is_table_full(error)) return table_full(error);
    if (!is_try_again(error)) return refused(error);
    const auto none_failed = [this] { return std::ranges::none_of(units_, &Unit::finished); };
    if (units_.size() > 1) fail_unreachable();
    if (none_failed() && running_) fail(*units_[*running_], error);
    if (none_failed() && error.code == base::Code::read_only)  // a full disk still accepts deletes
      for (const auto& ran : ran_)
        if (ran.needs_commit && !only_deletes_keys(*ran.unit)) fail(*ran.unit, error);
    if (none_failed())
      for (const auto& ran : ran_)
        if (ran.needs_commit) fail(*ran.unit, error);
    if (none_failed())
      for (auto* unit : units_) fail(*unit, error);
    for (auto* unit : units_)
      if (!unit->finished && ++unit->timeouts >= kUnitTimeoutsMax) fail(*unit, error);
    units_.clear();
  }

  std::vector<Ran>::const_iterator first_producer() const {
    return std::ranges::find_if(ran_, [](const Ran& ran) { return !ran.unit->drains; });
  }

  // Consumers may exceed the limit, so they must commit without producers.
  void table_full(const base::Error& error) {
    const auto producer = first_producer();
    if (producer != ran_.end() && units_.size() > 1)
      return keep_first(std::max<size_t>(std::ranges::find(units_, producer->unit) - units_.begin(), 1));
    reads_.retry_when_full(error, producer == ran_.end()) ? reads_.refresh() : refused(error);
  }

  void fail_unreachable() {
    std::vector<std::vector<std::string>> keys;
    keys.reserve(units_.size());
    for (const auto* unit : units_) keys.push_back(declared_keys(*unit));
    const auto results = store_.probe(keys);
    for (size_t i = 0; i < results.size(); ++i)
      if (!results[i] && is_try_again(results[i].error())) fail(*units_[i], results[i].error());
  }

  // A unit that only read cannot run again, because it could then see its client's later writes.
  void unknown_outcome(const base::Error& error) {
    for (const auto& [unit, needs_commit] : ran_) {
      if (needs_commit || !reads_.is_snapshot()) abort_unit(*unit, resp_error(error, needs_commit && may_write(*unit)));
      unit->finished = true;
    }
    units_.clear();
  }

  void fail(Unit& unit, const base::Error& error) const {
    abort_unit(unit, resp_error(error, false));
    unit.refused = error.code == base::Code::too_large || (traits_.large && is_try_again(error));
  }

  void keep_first(size_t count) {
    units_.resize(count);
    reads_.clear();
    reads_.allow_trials();
    store_.renew_deadline();
  }

  Store& store_;
  TxnTraits& traits_;
  ReadSet reads_;
  std::vector<Unit*> units_;       // of the next run
  std::vector<Ran> ran_;           // in the last run
  std::optional<size_t> running_;  // the unit in which it stopped
  std::vector<std::string> written_;
  std::vector<Garbage> garbage_;  // of the last run
  std::shared_ptr<const client::RetryCheck> retry_check_;
};

}  // namespace

void trim_to_group(std::vector<Unit*>& units) {
  const auto alone = std::ranges::find_if(units, [](const Unit* unit) { return runs_alone(*unit); });
  units.erase(std::max(alone, units.begin() + 1), units.end());
}

std::vector<std::string> run_transaction(Store& store, std::vector<Unit*> units, TxnTraits* traits) {
  TxnTraits unused;
  return Transaction(store, std::move(units), traits != nullptr ? *traits : unused).run();
}

}  // namespace cantle::respgate
