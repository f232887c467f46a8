// The transactions and consumers of the C interface.

#include <algorithm>

#include "lib/api/c/handles.h"
#include "lib/api/consume/consumer.h"
#include "lib/api/convert.h"
#include "lib/api/txn_runner.h"

struct cantle_txn : cantle::capi::Handle {
  static constexpr const char* kName = "the transaction";
  std::shared_ptr<cantle::api::TxnRunner> runner;
};

struct cantle_consumer : cantle::capi::Handle {
  static constexpr const char* kName = "the consumer";
  std::shared_ptr<cantle::api::Consumer> consumer;
};

namespace cantle::capi {
namespace {

// Calls `use`. If that refuses an argument, the transaction cannot commit.
template <class Use>
void with_runner(cantle_txn* txn, const Use& use) {
  auto& runner = *usable(txn).runner;
  try {
    use(runner);
  } catch (const Exception& refusal) {
    (void)runner.reject({refusal.code(), refusal.what()});
    throw;
  } catch (const std::bad_alloc&) {
    (void)runner.reject({ErrorCode::overloaded, "out of memory"});
    throw;
  }
}

// `change` returns a Status. cantle_txn_error() has the message.
template <class Change>
cantle_code change_txn(cantle_txn* txn, const Change& change) {
  try {
    with_runner(txn, [&](api::TxnRunner& runner) { change(runner).value(); });
    return CANTLE_OK;
  } catch (const Exception& refusal) {
    return static_cast<cantle_code>(refusal.code());
  } catch (const std::bad_alloc&) {
    return CANTLE_OVERLOADED;
  }
}

cantle_future* read_in_txn(cantle_txn* txn, const cantle_op* ops, size_t count, api::Isolation isolation) {
  return new_future([&](const Complete& done) {
    with_runner(txn, [&](api::TxnRunner& runner) {
      auto gets = ops_of(ops, count);
      if (!std::ranges::all_of(gets, api::is_txn_read)) refuse("a read takes only gets and heads");
      runner.read(std::move(gets), isolation, done);
    });
  });
}

cantle_future* scan_in_txn(cantle_txn* txn, const cantle_range* range, api::Isolation isolation) {
  return new_future([&](const Complete& done) {
    with_runner(txn, [&](api::TxnRunner& runner) {
      const auto options = range_of(range);
      runner.scan(table_of(range->table), options, isolation, done);
    });
  });
}

cantle_future* finish_run(cantle_txn* txn, bool commit) {
  return new_future([&](const Complete& done) {
    done.state->set_cancellation(usable(txn).runner->cancellation());
    txn->runner->finish(commit, [done](Result<bool> consistent) {
      if (!consistent) return done(std::move(consistent));
      consistent.value() ? done.succeed() : done(Result<Conflict>(Conflict{}));
    });
  });
}

}  // namespace

extern "C" {

cantle_txn* cantle_txn_begin(cantle_client* client, int64_t timeout_ms) {
  return new_handle<cantle_txn>([&](cantle_txn& txn) {
    txn.thread = usable(client).thread;
    txn.runner = std::make_shared<api::TxnRunner>(txn.thread, client->timeout,
                                                  TxnOptions{duration_of(timeout_ms, "the timeout")});
  });
}

cantle_future* cantle_txn_read(cantle_txn* txn, const cantle_op* ops, size_t count) {
  return read_in_txn(txn, ops, count, api::Isolation::serializable);
}

cantle_future* cantle_txn_scan(cantle_txn* txn, const cantle_range* range) {
  return scan_in_txn(txn, range, api::Isolation::serializable);
}

cantle_future* cantle_txn_snapshot_read(cantle_txn* txn, const cantle_op* ops, size_t count) {
  return read_in_txn(txn, ops, count, api::Isolation::snapshot);
}

cantle_future* cantle_txn_snapshot_scan(cantle_txn* txn, const cantle_range* range) {
  return scan_in_txn(txn, range, api::Isolation::snapshot);
}

cantle_code cantle_txn_delete_range(cantle_txn* txn, const cantle_range* range) {
  return change_txn(txn, [&](api::TxnRunner& runner) {
    const auto keys = key_range_of(range);
    return runner.remove_range(table_of(range->table), keys);
  });
}

cantle_code cantle_txn_add(cantle_txn* txn, const cantle_op* op) {
  return change_txn(txn, [&](api::TxnRunner& runner) {
    const auto added = op_of(op);
    if (api::is_txn_read(added)) refuse("only writes and checks can be added to a transaction, not reads");
    return runner.add(added);
  });
}

cantle_code cantle_txn_savepoint(cantle_txn* txn) {
  return change_txn(txn, [](api::TxnRunner& runner) { return runner.begin_savepoint(); });
}

cantle_code cantle_txn_rollback(cantle_txn* txn) {
  return change_txn(txn, [](api::TxnRunner& runner) { return runner.end_savepoint(true); });
}

cantle_code cantle_txn_release(cantle_txn* txn) {
  return change_txn(txn, [](api::TxnRunner& runner) { return runner.end_savepoint(false); });
}

cantle_future* cantle_txn_error(cantle_txn* txn) {
  return new_future([&](const Complete& done) { done(usable(txn).runner->status()); });
}

cantle_future* cantle_txn_commit(cantle_txn* txn) { return finish_run(txn, true); }

cantle_future* cantle_txn_confirm(cantle_txn* txn) { return finish_run(txn, false); }

void cantle_txn_free(cantle_txn* txn) {
  free_handle(txn, [](const cantle_txn& open) { open.runner->abandon(); });
}

cantle_consumer* cantle_consumer_open(cantle_client* client, const char* table, const char* checkpoint_table,
                                      cantle_key checkpoint, const cantle_consumer_options* options) {
  return new_handle<cantle_consumer>([&](cantle_consumer& handle) {
    const auto given = or_defaults(options);
    api::Consumer::Settings settings{table_of(table),
                                     {table_of(checkpoint_table), key_of(checkpoint)},
                                     {.prefix = prefix_of(given.prefix, given.tuple_prefix), .initial = given.initial},
                                     given.batch_size};
    handle.thread = usable(client).thread;
    handle.consumer = std::make_shared<api::Consumer>(handle.thread, ++client->last_id, std::move(settings));
  });
}

cantle_future* cantle_consumer_next(cantle_consumer* consumer, int64_t wait_ms) {
  return new_cancellable_future([&](const Complete& done) {
    const auto& open = usable(consumer).consumer;
    api::Consumer::next(open, duration_of(wait_ms, "the wait").value_or(Duration::zero()), done);
  });
}

cantle_future* cantle_consumer_claim(cantle_consumer* consumer, cantle_txn* txn) {
  return new_future([&](const Complete& done) {
    with_runner(txn, [&](api::TxnRunner& runner) { usable(consumer).consumer->claim(runner, done); });
  });
}

void cantle_consumer_free(cantle_consumer* consumer) {
  free_handle(consumer, [](const cantle_consumer&) {});
}

size_t cantle_checkpoint_name(cantle_key checkpoint, char* name) {
  try {
    return api::checkpoint_key(key_of(checkpoint)).name.copy(&required(name, "the buffer"), CANTLE_KEY_MAX);
  } catch (const std::exception&) {
    return 0;
  }
}

cantle_future* cantle_execute(cantle_client* client, const cantle_request* request) {
  return new_cancellable_future([&](const Complete& done) {
    const auto given = or_defaults(&required(request, "the request"));
    TxnRequest txn{.ops = ops_of(given.ops, given.op_count),
                   .stamp = given.stamp,
                   .retry = bytes_of(given.retry, "the retry token")};
    for (const auto& range : array_of(given.scans, given.scan_count, "the list of scans"))
      txn.scans.push_back({table_of(range.table), range_of(&range)});
    usable(client).thread->request<TxnResponse>(done, &api::Session::execute, std::move(txn),
                                                TxnOptions{duration_of(given.timeout_ms, "the timeout")});
  });
}

}  // extern "C"
}  // namespace cantle::capi
