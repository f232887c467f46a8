#include "cmd/respgate/sweep/tree_sweep.h"

#include <utility>

#include "cmd/respgate/data/value.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/common/base/bytes.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {

constexpr size_t kSweepAttemptsMax = 16;  // reads of the head
constexpr size_t kSweepDeletesMax = 500;  // per transaction

}  // namespace

TreeSweep::TreeSweep(const Target& target, TreeId tree, PageMarks listed, client::Done<base::Nothing> done)
    : target_(target), tree_(tree), marks_(std::move(listed)), done_(std::move(done)) {
  read_owner();
}

void TreeSweep::read_owner() {
  fenced_ = false;
  const auto loading = operation(model::TxnOpKind::get, std::string(model::kRedisLoadingKey));
  send({operation(model::TxnOpKind::get, owner_key(tree_)), loading}, [this](model::TxnReply& reply) {
    if (reply.values.back().found) return finish(base::fail(base::Code::cancelled, "a dump is being loaded"));
    owner_ = std::move(reply.values.front());
    owner_.found ? read_head() : delete_pages(marks_.unmarked().begin());
  });
}

void TreeSweep::read_head() {
  if (++attempts_ > kSweepAttemptsMax) return finish(base::fail(base::Code::conflict, "writers kept it busy"));
  reserved_ = contention_.reserves();
  const auto next = [this](model::TxnReply& reply) { examine(reply.values.front()); };
  send({operation(model::TxnOpKind::get, owner_.value)}, next, contention_.for_read(target_.client.loop().wall_ms()));
}

void TreeSweep::examine(const model::TxnValue& head) {
  const auto top = top_of_stored(owner_.value, head.value);
  if (top.tree != tree_) {
    release_head();
    return key_busy_ && !fenced_ ? fence() : delete_owner(head);
  }
  if (broken_head_ == head.version)
    return finish(base::fail(base::Code::corrupt, "a page is missing or damaged; restore the key or delete it"));
  head_version_ = head.version;
  reads_ = {};
  for (const auto& ref : top.children)
    if (marks_.mark(ref.id, ref.tag, ref.level)) reads_.add(ref);
  complete_ = true;
  walk();
}

void TreeSweep::walk() {
  if (marks_.unmarked().empty()) return finish(base::ok());
  std::vector<model::TxnOp> gets;
  for (auto& key : reads_.next_keys(tree_)) gets.push_back(operation(model::TxnOpKind::get, std::move(key)));
  if (gets.empty()) {
    release_head();
    if (!complete_) return retry_walk();
    return fenced_ ? delete_pages(marks_.unmarked().begin()) : fence();
  }
  send(std::move(gets), [this](model::TxnReply& reply) {
    std::vector<PageRecord> records;
    records.reserve(reply.values.size());
    for (auto& state : reply.values) records.push_back(state.found ? PageRecord(std::move(state.value)) : std::nullopt);
    std::vector<PageRef> below;
    const bool intact = reads_.supply(records, [&](const PageRef& ref, const PagePtr& page) {
      for (size_t i = 0; i < page->size(); ++i)
        if (const auto child = page->child(i); marks_.mark(child.id, child.tag, child.level)) below.push_back(child);
      marks_.expanded(ref.tag, ref.level);
    });
    for (const auto& ref : below) reads_.add(ref);
    complete_ = complete_ && intact;
    walk();
  });
}

void TreeSweep::retry_walk() {
  auto& loop = target_.client.loop();
  broken_head_ = head_version_;
  contention_.conflict(loop.wall_ms(), loop.random());
  read_head();
}

// A failure does not matter, because reservations expire.
void TreeSweep::release_head() {
  if (!std::exchange(reserved_, false)) return;
  auto& loop = target_.client.loop();
  auto get = operation(model::TxnOpKind::get, owner_.value);
  get.head = 0;
  target_.client.txn({get}, {.timeout = target_.timeout, .reservation = contention_.for_commit(loop.wall_ms())},
                     [](const base::Result<model::TxnReply>&) {});
  contention_.run_id = loop.random().u64() | 1;
}

// Unlike a put, a touch is accepted by a table that has reached its max_bytes.
void TreeSweep::fence() {
  const auto touched = [this](const base::Result<model::WriteReply>& reply) {
    if (!reply && reply.error().code == base::Code::condition_failed) return read_owner();
    if (!reply) return finish(base::fail(reply.error()));
    owner_.version = reply->version;
    fenced_ = true;
    read_head();
  };
  model::Expect unchanged;
  unchanged.version = owner_.version;
  target_.client.touch(target_.table, owner_key(tree_), unchanged, {.timeout = target_.timeout, .ttl_ms = 0},
                       lifetime_.guard(touched));
}

void TreeSweep::delete_owner(const model::TxnValue& head) {
  auto ops = delete_checks();
  ops.push_back(operation(model::TxnOpKind::del, owner_key(tree_)));
  // An expired head could reappear under a leader with a slower clock.
  if (!head.found) ops.push_back(operation(model::TxnOpKind::del, owner_.value));
  const size_t head_check = ops.size();
  if (!head.found || !fenced_) ops.push_back(client::check_of_read(target_.table, owner_.value, head));
  send(std::move(ops), [this, head_check](model::TxnReply& reply) {
    key_busy_ = key_busy_ || reply.failed == head_check;
    if (!reply.committed) return read_owner();
    owner_.found = false;
    delete_pages(marks_.unmarked().begin());
  });
}

void TreeSweep::delete_pages(PageMarks::Records::const_iterator from) {
  auto ops = delete_checks();
  size_t count = 0;
  for (; from != marks_.unmarked().end() && count < kSweepDeletesMax; ++from, ++count)
    ops.push_back(operation(model::TxnOpKind::del, page_key({tree_, from->first, from->second})));
  if (count == 0) return finish(base::ok());
  send(std::move(ops), [this, from, count](model::TxnReply& reply) {
    if (!reply.committed) return read_owner();
    target_.deleted += count;
    delete_pages(from);
  });
}

void TreeSweep::finish(const base::Status& status) {
  release_head();
  auto result = status;
  if (!result && !owner_.value.empty()) result.error().text.insert(0, "key '" + base::escape(owner_.value) + "': ");
  target_.client.defer([done = done_, result] { done(result); });
}

model::TxnOp TreeSweep::operation(model::TxnOpKind kind, std::string key) const {
  return {.op = kind, .table = target_.table, .key = std::move(key)};
}

model::TxnOp TreeSweep::check_absent(const std::string& key) const {
  return client::check_of_read(target_.table, key, {});
}

std::vector<model::TxnOp> TreeSweep::delete_checks() const {
  return {client::check_of_read(target_.table, owner_key(tree_), owner_),
          check_absent(std::string(model::kRedisLoadingKey))};
}

void TreeSweep::send(std::vector<model::TxnOp> ops, const std::function<void(model::TxnReply&)>& next,
                     std::optional<model::Reservation> reservation) {
  const auto stale_at = target_.client.loop().now() + 2 * target_.timeout;
  const auto replied = [this, next, stale_at](base::Result<model::TxnReply> reply) {
    if (!reply) return finish(base::fail(reply.error()));
    // During a long pause, a failback may have brought back an older head without rewriting the owner.
    if (target_.client.loop().now() > stale_at)
      return finish(base::fail(base::Code::unavailable, "the gateway was paused"));
    next(*reply);
  };
  target_.client.txn(std::move(ops), {.timeout = target_.timeout, .reservation = reservation},
                     lifetime_.guard(replied));
}

}  // namespace cantle::respgate
