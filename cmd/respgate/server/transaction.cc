#include "cmd/respgate/server/transaction.h"

#include <algorithm>
#include <set>

#include "lib/client/txn/logic/contention.h"
#include "lib/io/loop.h"

namespace cantle::respgate {

using base::Code;

namespace {

// A commit that starts later would risk an unknown outcome where a clean failure is possible.
constexpr int kCommitMarginDivisor = 4;

class Transaction : public std::enable_shared_from_this<Transaction> {
 public:
  Transaction(Table table, std::vector<Unit*> units, base::Instant deadline, std::function<void()> done)
      : table_(std::move(table)), units_(std::move(units)), deadline_(deadline), done_(std::move(done)) {}

  void run() {
    View view(snapshot_, static_cast<int64_t>(loop().wall_ms()), loop().random());
    const size_t count = run_units(units_, view);
    if (!view.missing().empty()) return fetch(view.missing());
    auto ops = view.operations(table_.name());
    const bool writes = ops && std::ranges::any_of(*ops, model::is_write, &model::TxnOp::op);
    if (patched_ && (view.exceeded() || !writes)) return fetch({});  // no commit would validate this run
    units_.resize(count);
    if (view.exceeded()) return count > 1 ? run_first(count - 1) : fail({Code::too_large, *view.exceeded()});
    if (!ops) return fail(ops.error());
    if (ops->empty()) return finish();
    if (time_left().count() <= 0) return time_out();
    checks_.clear();
    for (const auto& op : *ops) {
      checks_.push_back(model::is_write(op.op) ? Check{} : Check{op.key, op.stamp});
      reserved_.erase(op.key);
    }
    table_.commit(std::move(*ops), ending(std::max(time_left(), table_.timeout() / kCommitMarginDivisor)),
                  std::bind_front(&Transaction::committed, shared_from_this()));
  }

 private:
  struct Check {
    std::string key{};                   // empty for a write
    std::optional<std::string> stamp{};  // of a watched key that was absent
  };

  io::Loop& loop() const { return table_.client().loop(); }
  base::Duration time_left() const { return deadline_ - loop().now(); }
  client::TxnOptions ending(base::Duration timeout) const {
    return {.timeout = timeout, .reservation = contention_.for_commit(loop().wall_ms())};
  }

  // Reads the earlier keys again, so that the snapshot stays consistent.
  void fetch(std::vector<std::string> keys) {
    if (time_left().count() <= 0) return time_out();
    for (const auto& entry : snapshot_) keys.push_back(entry.first);
    if (contention_.reserves()) reserved_.insert(keys.begin(), keys.end());
    const client::TxnOptions options{.timeout = time_left(), .reservation = contention_.for_read(loop().wall_ms())};
    table_.read(std::move(keys), options, [self = shared_from_this()](base::Result<Snapshot> snapshot) {
      if (!snapshot) return self->fail(snapshot.error());
      self->snapshot_ = std::move(*snapshot);
      self->patched_.reset();
      self->run();
    });
  }

  void committed(base::Result<model::TxnReply> reply) {
    if (!reply) return fail(reply.error(), true);
    if (reply->committed) return finish();
    const auto [key, stamp] = reply->failed ? checks_.at(*reply->failed) : Check{};
    if (stamp) break_watches(key, *stamp);
    release();
    // A broken watch alone must not lead to reserving, which needs the writer role.
    if (!stamp || contention_.reserves()) contention_.conflict(loop().wall_ms(), loop().random());
    if (stamp || contention_.reserves()) return fetch({});
    // There is no backoff: a conflict means that another writer succeeded, and waiting would let it win again. Using
    // the failed check's state saves a read, so the loser can commit first. That helps only if one key is contended.
    if (!reply->current || key.empty() || patched_.value_or(key) != key) return fetch({});
    snapshot_[key] = std::move(*reply->current);
    if (snapshot_.size() > 1) patched_ = key;
    run();
  }

  // No stored key is in the state that replaces the watched one.
  void break_watches(const std::string& key, const std::string& stamp) {
    for (auto* unit : units_)
      if (const auto watch = unit->watched.find(key); watch != unit->watched.end() && watch->second.stamp == stamp)
        unit->watched = Snapshot{{key, {.found = true}}};
  }

  void release() {
    if (reserved_.empty()) return;
    table_.read_stamps({reserved_.begin(), reserved_.end()}, ending(table_.timeout()),
                       [](const base::Result<Snapshot>&) {});
    reserved_.clear();
  }

  void time_out() {
    fail({Code::conflict, "the keys were busy or unavailable until the timeout; nothing was applied"});
  }

  void fail(const base::Error& error, bool wrote = false) {
    const bool divisible = error.code == Code::too_large || error.code == Code::invalid || error.code == Code::denied;
    if (divisible && units_.size() > 1) return run_first(units_.size() / 2);
    for (auto* unit : units_) unit->reply = Reply::error(resp_error(error, wrote).text);
    finish();
  }

  void run_first(size_t count) {
    units_.resize(count);
    snapshot_.clear();
    patched_.reset();
    run();
  }

  void finish() {
    release();
    for (auto* unit : units_) unit->finished = true;
    done_();
  }

  const Table table_;
  std::vector<Unit*> units_;
  const base::Instant deadline_;
  const std::function<void()> done_;
  Snapshot snapshot_;
  std::optional<std::string> patched_;  // the key that is newer than the rest of the snapshot
  std::vector<Check> checks_;           // for each operation of the last commit
  client::Contention contention_;
  std::set<std::string> reserved_;  // and not yet released by a commit
};

}  // namespace

void run_transaction(const Table& table, std::vector<Unit*> units, base::Instant deadline, std::function<void()> done) {
  std::make_shared<Transaction>(table, std::move(units), deadline, std::move(done))->run();
}

}  // namespace cantle::respgate
