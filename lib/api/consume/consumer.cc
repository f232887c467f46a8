#include "lib/api/consume/consumer.h"

#include <algorithm>
#include <array>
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

void Consumer::next(const std::shared_ptr<Consumer>& self, Duration wait, Callback<Batch> done) {
  if (self->thread_->inherited()) return done(forked_error());
  if (const size_t size = self->settings_.batch_size; size > WatchReader::kBatchSizeMax)
    return done(Error{ErrorCode::invalid, "the batch size is " + std::to_string(size) + ", but the limit is " +
                                              std::to_string(WatchReader::kBatchSizeMax)});
  const auto set_waiting = [self](bool waiting) {
    const std::lock_guard lock(self->mutex_);
    return std::exchange(self->waiting_, waiting);
  };
  if (set_waiting(true)) return done(Error{ErrorCode::invalid, "another call is already waiting on this consumer"});
  const auto start = [=, cancellation = client::Cancellation::current()](const Status&) {
    io::spawn(self->next_batch(std::min(wait, kConsumerWaitMax), cancellation), [set_waiting, done](auto batch) {
      set_waiting(false);
      done(std::move(*batch));
    });
  };
  const client::Cancellation::Scope none({});  // the watch outlives this call
  // A task must stay on one thread, so an empty request moves it to the client's. A closed client refuses that request
  // and all of the task's at once, so the task then runs to its end on this thread.
  self->thread_->request_unlimited<std::monostate>(start, [](Session&, const auto& reply) { reply(std::monostate()); });
}

io::Task<Result<Batch>> Consumer::next_batch(Duration wait, client::Cancellation cancellation) {
  for (auto step = plan_.on_next();;) {
    if (auto* batch = std::get_if<Result<Batch>>(&step)) co_return std::move(*batch);
    if (const auto* read = std::get_if<ConsumePlan::ReadCheckpoint>(&step))
      step = *co_await read_checkpoint(read->pause, cancellation);
    else
      step = *co_await poll(std::get<ConsumePlan::Poll>(step), wait);
  }
}

io::Task<ConsumePlan::Step> Consumer::read_checkpoint(base::Duration pause, client::Cancellation cancellation) {
  if (pause != base::Duration())
    (void)co_await io::await_value<Status>(
        [&](const auto& done) { thread_->request_unlimited<std::monostate>(done, &Session::pause, pause); });
  // The application's key is read only if the reserved one does not exist.
  const std::array keys{checkpoint_key(settings_.checkpoint.key), settings_.checkpoint.key};
  std::array<std::optional<std::string>, 2> values;
  for (size_t i = 0; i < keys.size() && !values[0]; ++i) {
    const auto record = co_await io::await_value<Result<Record>>([&](const auto& done) {
      const client::Cancellation::Scope scope(cancellation);
      thread_->request<Record>(done, &Session::get, settings_.checkpoint.table, keys[i],
                               ReadOptions{.level = Level::linearizable});
    });
    if (record)
      values[i] = record->value;
    else if (const auto& error = record.error(); error.code != ErrorCode::not_found)
      co_return plan_.on_read_error({error.code, "cannot read the checkpoint: " + error.message});
  }
  co_return plan_.on_checkpoint(values[0], values[1]);
}

io::Task<ConsumePlan::Step> Consumer::poll(ConsumePlan::Poll step, Duration wait) {
  if (step.restart) {
    auto settings = settings_;
    if (!step.restart->empty()) settings.watch.from = *step.restart;
    thread_->post([id = watch_id_, settings = std::move(settings)](Session& session) {
      session.close_watch(id);
      session.open_watch(id, settings.table, settings.watch);
    });
  }
  thread_->post([id = watch_id_, size = step.batch_size](Session& session) { session.watch(id).set_batch_size(size); });
  auto changes = co_await io::await_value<Result<Changes>>(
      [&](const auto& done) { thread_->next_changes(watch_id_, wait, done); });
  if (!changes) co_return plan_.on_watch_error(changes.error());
  co_return plan_.on_changes(std::move(changes).value(), base::SystemClock().now());
}

void Consumer::claim(TxnRunner& txn, Callback<bool> done) {
  if (thread_->inherited()) return done(forked_error());
  std::unique_lock lock(mutex_);
  auto offered = waiting_ ? std::nullopt : plan_.claim();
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
