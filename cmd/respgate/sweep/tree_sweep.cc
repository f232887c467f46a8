#include "cmd/respgate/sweep/tree_sweep.h"

#include <optional>
#include <utility>
#include <vector>

#include "cmd/respgate/data/value.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/client/txn/read_pieces.h"
#include "lib/common/base/bytes.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {

constexpr size_t kSweepAttemptsMax = 16;  // reads of the head
constexpr size_t kSweepDeletesMax = 500;  // per transaction

// A step that returns false has found the owner changed, so the sweep starts again.
class TreeSweep {
 public:
  TreeSweep(const SweepTarget& target, TreeId tree, PageMarks listed)
      : target_(target), loop_(target.client.loop()), tree_(tree), marks_(std::move(listed)) {}

  io::Task<> run() {
    auto status = co_await sweep();
    release_head();
    if (!status && !owner_.value.empty()) status.error().text.insert(0, "key '" + base::escape(owner_.value) + "': ");
    co_await io::wait([this](const io::Wake& wake) { target_.client.defer(wake); });
    co_return status;
  }

 private:
  using Ops = std::vector<model::TxnOp>;

  io::Task<> sweep() {
    const Ops gets{get(owner_key(tree_)), get(std::string(model::kRedisLoadingKey))};
    for (;;) {
      CO_TRY_ASSIGN(auto reply, co_await send(gets));
      if (reply.values.back().found) co_return base::fail(base::Code::cancelled, "a dump is being loaded");
      owner_ = std::move(reply.values.front());
      if (owner_.found) {
        CO_TRY_ASSIGN(const bool decided, co_await find_garbage());
        if (!decided) continue;
      }
      CO_TRY_ASSIGN(const bool deleted, co_await delete_pages());
      if (deleted) co_return base::ok();
    }
  }

  // True: the pages that are still unmarked may be deleted.
  io::Task<bool> find_garbage() {
    const Ops gets{get(owner_.value)};
    for (bool fenced = false;;) {
      if (++attempts_ > kSweepAttemptsMax) co_return base::fail(base::Code::conflict, "writers kept it busy");
      reserved_ = contention_.reserves();
      CO_TRY_ASSIGN(const auto reply, co_await send(gets, contention_.for_read(loop_.wall_ms())));
      const auto& head = reply.values.front();
      if (const auto top = top_of_stored(owner_.value, head.value); top.tree != tree_) {
        release_head();
        if (fenced || !key_busy_) co_return co_await delete_owner(head, fenced);
      } else {
        if (broken_head_ == head.version)
          co_return base::fail(base::Code::corrupt, "a page is missing or damaged; restore the key or delete it");
        CO_TRY_ASSIGN(const bool intact, co_await mark_reachable(top.children));
        release_head();
        if (marks_.unmarked().empty() || (intact && fenced)) co_return true;
        if (!intact) {
          broken_head_ = head.version;
          contention_.conflict(loop_.wall_ms(), loop_.random());
          continue;
        }
      }
      CO_TRY_ASSIGN(fenced, co_await fence());
      if (!fenced) co_return false;
    }
  }

  // Stops early once every listed page is marked. Here, false means that it has found a wrong page.
  io::Task<bool> mark_reachable(const std::vector<PageRef>& children) {
    PageReads reads;
    for (const auto& ref : children)
      if (marks_.mark(ref.id, ref.tag, ref.level)) reads.add(ref);
    bool complete = true;
    while (!marks_.unmarked().empty()) {
      Ops gets;
      for (auto& key : reads.next_keys(tree_)) gets.push_back(get(std::move(key)));
      if (gets.empty()) break;
      CO_TRY_ASSIGN(auto reply, co_await send(std::move(gets)));
      std::vector<PageRecord> records;
      records.reserve(reply.values.size());
      for (auto& state : reply.values)
        records.push_back(state.found ? PageRecord(std::move(state.value)) : std::nullopt);
      std::vector<PageRef> below;
      const bool intact = reads.supply(records, [&](const PageRef& ref, const PagePtr& page) {
        for (size_t i = 0; i < page->size(); ++i)
          if (const auto child = page->child(i); marks_.mark(child.id, child.tag, child.level)) below.push_back(child);
        marks_.expanded(ref.tag, ref.level);
      });
      for (const auto& ref : below) reads.add(ref);
      complete = complete && intact;
    }
    co_return complete;
  }

  // A failure does not matter, because reservations expire.
  void release_head() {
    if (!std::exchange(reserved_, false)) return;
    target_.client.txn({{.table = target_.table, .key = owner_.value, .head = 0}},
                       {.timeout = target_.timeout, .reservation = contention_.for_commit(loop_.wall_ms())},
                       [](const base::Result<model::TxnReply>&) {});
    contention_.run_id = loop_.random().u64() | 1;
  }

  // Unlike a put, a touch is accepted by a table that has reached its max_bytes.
  io::Task<bool> fence() {
    model::Expect unchanged;
    unchanged.version = owner_.version;
    const auto reply = co_await io::await_result<model::WriteReply>([&](const auto& done) {
      target_.client.touch(target_.table, owner_key(tree_), unchanged, {.timeout = target_.timeout, .ttl_ms = 0}, done);
    });
    if (!reply && reply.error().code != base::Code::condition_failed) co_return base::fail(reply.error());
    if (reply) owner_.version = reply->version;
    co_return reply.has_value();
  }

  io::Task<bool> delete_owner(const model::TxnValue& head, bool fenced) {
    auto ops = delete_checks();
    ops.push_back(del(owner_key(tree_)));
    // An expired head could reappear under a leader with a slower clock.
    if (!head.found) ops.push_back(del(owner_.value));
    const size_t head_check = ops.size();
    if (!head.found || !fenced) ops.push_back(client::check_of_read(target_.table, owner_.value, head));
    CO_TRY_ASSIGN(const auto reply, co_await send(std::move(ops)));
    key_busy_ = key_busy_ || reply.failed == head_check;
    if (reply.committed) owner_.found = false;
    co_return reply.committed;
  }

  io::Task<bool> delete_pages() {
    for (auto next = marks_.unmarked().begin(); next != marks_.unmarked().end();) {
      auto ops = delete_checks();
      size_t count = 0;
      for (; next != marks_.unmarked().end() && count < kSweepDeletesMax; ++next, ++count)
        ops.push_back(del(page_key({tree_, next->first, next->second})));
      CO_TRY_ASSIGN(const auto reply, co_await send(std::move(ops)));
      if (!reply.committed) co_return false;
      target_.deleted += count;
    }
    co_return true;
  }

  model::TxnOp get(std::string key) const { return {model::TxnOpKind::get, target_.table, std::move(key)}; }
  model::TxnOp del(std::string key) const { return {model::TxnOpKind::del, target_.table, std::move(key)}; }
  Ops delete_checks() const {
    return {client::check_of_read(target_.table, owner_key(tree_), owner_),
            client::check_of_read(target_.table, std::string(model::kRedisLoadingKey), {})};
  }

  io::Task<model::TxnReply> send(Ops ops, std::optional<model::Reservation> reservation = {}) {
    const auto stale_at = loop_.now() + 2 * target_.timeout;
    const client::TxnOptions options{.timeout = target_.timeout, .reservation = reservation};
    auto reply = co_await client::send_txn(target_.client, std::move(ops), options);
    // During a long pause, a failback may have brought back an older head without rewriting the owner.
    if (reply && loop_.now() > stale_at) co_return base::fail(base::Code::unavailable, "the gateway was paused");
    co_return reply;
  }

  const SweepTarget target_;
  io::Loop& loop_;
  const TreeId tree_;
  PageMarks marks_;
  model::TxnValue owner_;                      // its value is the head's key
  std::optional<model::Version> broken_head_;  // whose walk found a wrong page
  client::Contention contention_;
  size_t attempts_ = 0;
  bool key_busy_ = false;  // another value at the head's key keeps changing, so the head cannot be checked
  bool reserved_ = false;
};

}  // namespace

io::Task<> sweep_tree(SweepTarget target, TreeId tree, PageMarks listed) {
  TreeSweep sweep(target, tree, std::move(listed));
  co_return co_await sweep.run();
}

}  // namespace cantle::respgate
