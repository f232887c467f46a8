#include "lib/api/consume/consumer.h"

#include <algorithm>
#include <utility>

namespace cantle::api {
namespace {

// Bounds how long an abandoned consumer keeps its watch.
constexpr Duration kConsumerWaitMax = std::chrono::seconds(3);

}  // namespace

Consumer::Consumer(std::shared_ptr<IoThread> thread, uint64_t watch_id, Settings settings)
    : thread_(std::move(thread)),
      watch_id_(watch_id),
      settings_(std::move(settings)),
      plan_(settings_.table, settings_.watch.prefix, settings_.checkpoint,
            settings_.batch_size != 0 ? settings_.batch_size : WatchReader::kBatchSizeMax) {}

Consumer::~Consumer() {
  thread_->post([id = watch_id_](Session& session) { session.close_watch(id); });
}

void Consumer::next(Duration wait, Callback<Batch> done) {
  if (thread_->inherited()) return done(forked_error());
  if (settings_.batch_size > WatchReader::kBatchSizeMax)
    return done(Error{ErrorCode::invalid, "the batch size is " + std::to_string(settings_.batch_size) +
                                              ", but the limit is " + std::to_string(WatchReader::kBatchSizeMax)});
  std::unique_lock lock(mutex_);
  if (done_) {
    lock.unlock();
    return done(Error{ErrorCode::invalid, "another call is already waiting on this consumer"});
  }
  done_ = std::move(done);
  wait_ = std::min(wait, kConsumerWaitMax);
  cancellation_ = client::Cancellation::current();
  lock.unlock();
  const client::Cancellation::Scope none({});  // the watch outlives this call
  advance([this] { return plan_.on_next(); });
}

// A request that is refused calls back at once, so no step may hold the mutex.
void Consumer::advance(const std::function<ConsumePlan::Step()>& decide) {
  std::unique_lock lock(mutex_);
  auto step = decide();
  lock.unlock();
  std::visit([this](auto& chosen) { perform(std::move(chosen)); }, step);
}

void Consumer::perform(const ConsumePlan::ReadCheckpoint& read) {
  const auto self = shared_from_this();
  if (read.pause != base::Duration())
    return thread_->request_unlimited<std::monostate>(
        [self](const Status&) { self->perform(ConsumePlan::ReadCheckpoint{}); }, &Session::pause, read.pause);
  read_value(checkpoint_key(settings_.checkpoint.key), [self](const std::optional<std::string>& stored) {
    const auto decide = [self, stored](const std::optional<std::string>& old) {
      self->advance([&] { return self->plan_.on_checkpoint(stored, old); });
    };
    stored ? decide(std::nullopt) : self->read_value(self->settings_.checkpoint.key, decide);
  });
}

void Consumer::read_value(const Key& key, std::function<void(const std::optional<std::string>&)> then) {
  const auto was_read = [self = shared_from_this(), then = std::move(then)](const Result<Record>& record) {
    if (record) return then(record->value);
    if (record.error().code == ErrorCode::not_found) return then(std::nullopt);
    self->advance([&] {
      return self->plan_.on_read_error({record.error().code, "cannot read the checkpoint: " + record.error().message});
    });
  };
  const client::Cancellation::Scope scope(cancellation_);
  thread_->request<Record>(was_read, &Session::get, settings_.checkpoint.table, key,
                           ReadOptions{.level = Level::linearizable});
}

void Consumer::perform(const ConsumePlan::Poll& poll) {
  if (poll.restart) {
    auto settings = settings_;
    if (!poll.restart->empty()) settings.watch.from = *poll.restart;
    thread_->post([id = watch_id_, settings = std::move(settings)](Session& session) {
      session.close_watch(id);
      session.open_watch(id, settings.table, settings.watch);
    });
  }
  thread_->post([id = watch_id_, size = poll.batch_size](Session& session) { session.watch(id).set_batch_size(size); });
  thread_->next_changes(watch_id_, wait_, [self = shared_from_this()](Result<Changes> changes) {
    self->advance([&] {
      return changes ? self->plan_.on_changes(std::move(changes).value(), base::SystemClock().now())
                     : self->plan_.on_watch_error(changes.error());
    });
  });
}

void Consumer::perform(Result<Batch> result) {
  std::unique_lock lock(mutex_);
  const auto done = std::exchange(done_, nullptr);
  lock.unlock();
  done(std::move(result));
}

void Consumer::claim(TxnRunner& txn, Callback<bool> done) {
  if (thread_->inherited()) return done(forked_error());
  std::unique_lock lock(mutex_);
  auto offered = done_ ? std::nullopt : plan_.claim();
  lock.unlock();
  if (!offered)
    return done(txn.reject({ErrorCode::invalid, "the consumer has no batch to claim; wait for one first"}).error());
  const auto& key = settings_.checkpoint.key;
  // The table's default TTL must not apply: a consumer without a checkpoint starts from the beginning.
  const auto write = [&table = settings_.checkpoint.table, &next = offered->next](const Key& to) {
    return next ? TxnOp::put(table, to, *next, kNeverExpires) : TxnOp::remove(table, to);
  };
  // The last claim reports whether both hold.
  if (offered->moved_from) txn.claim(std::move(offered->moved_from), write(key), [](const Result<bool>&) {});
  txn.claim(std::move(offered->expected), write(checkpoint_key(key)), std::move(done));
}

}  // namespace cantle::api
