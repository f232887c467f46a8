#include "cmd/respgate/server/transaction.h"

#include <algorithm>
#include <set>

#include "cmd/respgate/txn/commit_ops.h"
#include "cmd/respgate/txn/errors.h"

namespace cantle::respgate {

namespace {

// A group takes no further unit once it has reached one of these.
constexpr size_t kGroupMemory = size_t{16} << 20;
constexpr std::chrono::milliseconds kGroupTime{500};

constexpr uint8_t kUnitTimeoutsMax = 3;

class Transaction {
 public:
  Transaction(Store& store, std::vector<Unit*> units) : store_(store), reads_(store), units_(std::move(units)) {}

  std::vector<std::string> run() {
    for (drop_abandoned(); !units_.empty(); drop_abandoned()) attempt();
    reads_.clear();
    return std::move(written_);
  }

 private:
  struct Ran {
    Unit* unit = nullptr;
    bool needs_commit = false;  // it wrote, or read a write of the group
  };
  struct Check {
    std::string key{};                   // empty for a write or a range
    std::optional<std::string> stamp{};  // of a watched key that was absent
  };

  void drop_abandoned() {
    for (auto* unit : units_)
      if (unit->abandoned) fail_unit(*unit, "ERR the command was cancelled");
    std::erase_if(units_, [](const Unit* unit) { return unit->abandoned; });
  }

  void attempt() {
    Workspace workspace(store_, reads_, units_.size() == 1);
    std::vector<model::TxnOp> ops;
    std::optional<Stop> stop;
    try {
      run_units(workspace);
      ops = commit_ops(workspace);
    } catch (const RunStopped&) {
      stop = workspace.stopped().value_or(Stop());
    }
    if (stop) return stopped(*stop);
    if (std::ranges::any_of(units_, &Unit::abandoned)) return reads_.refresh();
    if (!ops.empty() && !commit(std::move(ops))) return;
    for (const auto& [key, slot] : workspace.slots)
      if (slot.written) written_.push_back(key);
    for (const auto& ran : ran_) {
      ran.unit->finished = true;
      ran.unit->wrote = workspace.write_uses > 0 || workspace.deleted_directly;
      ran.unit->left_garbage = workspace.left_garbage || workspace.deleted_directly;
    }
    units_.clear();
  }

  void run_units(Workspace& workspace) {
    ran_.clear();
    running_.reset();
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
  bool commit(std::vector<model::TxnOp> ops) {
    std::vector<Check> checks(ops.size());
    for (size_t i = 0; i < ops.size(); ++i)
      if (!model::is_write(ops[i].op) && !model::is_range_check(ops[i])) checks[i] = {ops[i].key, ops[i].stamp};
    const bool writes = std::ranges::any_of(ops, model::is_write, &model::TxnOp::op);
    auto reply = reads_.commit(std::move(ops));
    if (reply && reply->committed) return true;
    if (reply)
      conflicted(reply->failed ? checks.at(*reply->failed) : Check(), std::move(reply->current));
    else if (writes && reply.error().code == base::Code::outcome_unknown)
      unknown_outcome(reply.error());
    else
      request_failed(reply.error());
    return false;
  }

  // There is no backoff: a conflict means that another writer succeeded, and waiting would let it win again.
  void conflicted(const Check& check, std::optional<model::TxnValue> current) {
    if (check.stamp) return break_watches(check);
    current ? reads_.conflict(check.key, std::move(*current)) : reads_.conflict();
    // Reads and writes share a commit only until that causes a conflict.
    const auto other_kind = std::ranges::find_if(
        units_, [writes = may_write(*units_[0])](const Unit* unit) { return may_write(*unit) != writes; });
    if (other_kind != units_.end())
      keep_first(static_cast<size_t>(other_kind - units_.begin()));
    else if (reads_.conflicts() > client::kConflictsBeforeReserving && units_.size() > 1)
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
    if (!reads_.is_snapshot()) reads_.add_checks(checks);
    if (!checks.empty())
      if (const auto reply = reads_.commit(std::move(checks)); reply && !reply->committed) return conflicted({}, {});
    fail(*units_[0], error);
    units_.clear();
  }

  // After a timeout, halving the group would take another timeout per step, so it probes each unit's keys instead.
  void request_failed(const base::Error& error) {
    if (!is_try_again(error)) return refused(error);
    const auto none_failed = [this] { return std::ranges::none_of(units_, &Unit::finished); };
    if (units_.size() > 1) fail_unreachable();
    if (none_failed() && running_) fail(*units_[*running_], error);
    if (none_failed())
      for (const auto& ran : ran_)
        if (ran.needs_commit) fail(*ran.unit, error);
    if (none_failed())
      for (auto* unit : units_) fail(*unit, error);
    for (auto* unit : units_)
      if (!unit->finished && ++unit->timeouts >= kUnitTimeoutsMax) fail(*unit, error);
    units_.clear();
  }

  void fail_unreachable() {
    std::vector<std::vector<std::string>> keys;
    keys.reserve(units_.size());
    for (const auto* unit : units_) keys.push_back(declared_keys(*unit, store_.format() != model::RedisFormat::plain));
    const auto results = store_.probe(keys);
    for (size_t i = 0; i < results.size(); ++i)
      if (!results[i] && is_try_again(results[i].error())) fail(*units_[i], results[i].error());
  }

  // A unit that only read cannot run again, because it could then see its client's later writes.
  void unknown_outcome(const base::Error& error) {
    for (const auto& [unit, needs_commit] : ran_) {
      if (needs_commit || !reads_.is_snapshot())
        fail_unit(*unit, resp_error(error, needs_commit && may_write(*unit)).text);
      unit->finished = true;
    }
    units_.clear();
  }

  static void fail(Unit& unit, const base::Error& error) { fail_unit(unit, resp_error(error, false).text); }

  void keep_first(size_t count) {
    units_.resize(count);
    reads_.clear();
    store_.renew_deadline();
  }

  Store& store_;
  ReadSet reads_;
  std::vector<Unit*> units_;       // of the next run
  std::vector<Ran> ran_;           // in the last run
  std::optional<size_t> running_;  // the unit in which it stopped
  std::vector<std::string> written_;
};

}  // namespace

void trim_to_group(std::vector<Unit*>& units) {
  const auto alone = std::ranges::find_if(units, [](const Unit* unit) { return runs_alone(*unit); });
  units.erase(std::max(alone, units.begin() + 1), units.end());
}

std::vector<std::string> run_transaction(Store& store, std::vector<Unit*> units) {
  return Transaction(store, std::move(units)).run();
}

}  // namespace cantle::respgate
