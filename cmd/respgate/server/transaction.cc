#include "cmd/respgate/server/transaction.h"

#include <algorithm>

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
    if (patched_ && (view.exceeded() || !ops || ops->empty())) return fetch({});  // no commit would validate this run
    units_.resize(count);
    if (view.exceeded()) return count > 1 ? run_first(count - 1) : fail({Code::too_large, *view.exceeded()});
    if (!ops) return fail(ops.error());
    if (ops->empty()) return finish();
    if (time_left().count() <= 0) return time_out();
    op_keys_.clear();
    for (const auto& op : *ops) op_keys_.push_back(op.op == model::TxnOpKind::check ? op.key : "");
    table_.commit(std::move(*ops), std::max(time_left(), table_.timeout() / kCommitMarginDivisor),
                  std::bind_front(&Transaction::committed, shared_from_this()));
  }

 private:
  io::Loop& loop() const { return table_.client().loop(); }
  base::Duration time_left() const { return deadline_ - loop().now(); }

  // Reads the earlier keys again, so that the snapshot stays consistent.
  void fetch(std::vector<std::string> keys) {
    if (time_left().count() <= 0) return time_out();
    for (const auto& entry : snapshot_) keys.push_back(entry.first);
    table_.read(std::move(keys), time_left(), [self = shared_from_this()](base::Result<Snapshot> snapshot) {
      if (!snapshot) return self->fail(snapshot.error());
      self->snapshot_ = std::move(*snapshot);
      self->patched_.reset();
      self->run();
    });
  }

  void committed(base::Result<model::TxnReply> reply) {
    if (!reply) return fail(reply.error(), true);
    if (reply->committed) return finish();
    // There is no backoff: a conflict means that another writer succeeded, and waiting would let it win again. Using
    // the failed check's state saves a read, so the loser can commit first. That helps only if one key is contended.
    if (!reply->current || !reply->failed || *reply->failed >= op_keys_.size()) return fetch({});
    const auto& key = op_keys_[*reply->failed];
    if (key.empty() || patched_.value_or(key) != key) return fetch({});
    snapshot_[key] = std::move(*reply->current);
    if (snapshot_.size() > 1) patched_ = key;
    run();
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
    for (auto* unit : units_) unit->finished = true;
    done_();
  }

  const Table table_;
  std::vector<Unit*> units_;
  const base::Instant deadline_;
  const std::function<void()> done_;
  Snapshot snapshot_;
  std::optional<std::string> patched_;  // the key that is newer than the rest of the snapshot
  std::vector<std::string> op_keys_;    // of the last commit; empty for a write
};

}  // namespace

void run_transaction(const Table& table, std::vector<Unit*> units, base::Instant deadline, std::function<void()> done) {
  std::make_shared<Transaction>(table, std::move(units), deadline, std::move(done))->run();
}

}  // namespace cantle::respgate
