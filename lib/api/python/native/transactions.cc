// Transactions that run a function, and consumers.

#include "lib/api/python/native/results.h"

namespace cantle::python {
namespace {

cantle_txn* only_txn(Arguments& in) { return handle<cantle_txn>(in.take<1>()[0]); }

Ref txn_begin(Arguments& in) {
  const auto [client, timeout] = in.take<2>();
  return own<cantle_txn_free>(cantle_txn_begin(handle<cantle_client>(client), positive_ms(timeout, "timeout")));
}

Ref txn_read(Arguments& in) {
  const auto [txn, ops, snapshot] = in.take<3>();
  const auto reads = in.ops(ops);
  return future((flag(snapshot) ? cantle_txn_snapshot_read : cantle_txn_read)(handle<cantle_txn>(txn), reads.data(),
                                                                              reads.size()));
}

Ref txn_scan(Arguments& in) {
  const auto [txn, selected, snapshot] = in.take<3>();
  const auto range = in.range(selected);
  return future((flag(snapshot) ? cantle_txn_snapshot_scan : cantle_txn_scan)(handle<cantle_txn>(txn), &range));
}

Ref txn_delete_range(Arguments& in) {
  const auto [txn, selected] = in.take<2>();
  const auto range = in.range(selected);
  return new_int(cantle_txn_delete_range(handle<cantle_txn>(txn), &range));
}

Ref txn_add(Arguments& in) {
  const auto [txn, added] = in.take<2>();
  const auto op = in.op(added);
  return new_int(cantle_txn_add(handle<cantle_txn>(txn), &op));
}

Ref txn_savepoint(Arguments& in) { return new_int(cantle_txn_savepoint(only_txn(in))); }
Ref txn_release(Arguments& in) { return new_int(cantle_txn_release(only_txn(in))); }
Ref txn_rollback(Arguments& in) { return new_int(cantle_txn_rollback(only_txn(in))); }
Ref txn_error(Arguments& in) { return future(cantle_txn_error(only_txn(in))); }
Ref txn_confirm(Arguments& in) { return future(cantle_txn_confirm(only_txn(in))); }

Ref txn_commit(Arguments& in) {
  cantle_txn* const txn = only_txn(in);
  return future(without_gil([&] { return cantle_txn_commit(txn); }));
}

Ref as_final(Arguments& in) {
  if (ready_result(in).code == CANTLE_CONFLICT) return new_bool(false);
  successful_result(in);
  return new_bool(true);
}

Ref as_failed_check(Arguments& in) {
  const auto& result = ready_result(in);
  return result.code == CANTLE_CONDITION_FAILED && result.number >= 0 ? new_int(result.number) : none();
}

Ref consumer_open(Arguments& in) {
  const auto [client, table, checkpoint_table, checkpoint, prefix, initial, batch_size] = in.take<7>();
  cantle_consumer_options options{};
  options.size = sizeof options;
  options.prefix = in.key_bytes(prefix, KeyUse::prefix);
  options.tuple_prefix = PyTuple_Check(prefix) != 0;
  options.initial = flag(initial);
  options.batch_size = optional_count(batch_size, "batch_size");
  return own<cantle_consumer_free>(cantle_consumer_open(handle<cantle_client>(client), in.text(table),
                                                        in.text(checkpoint_table, "the checkpoint's table"),
                                                        in.key(checkpoint), &options));
}

Ref consumer_next(Arguments& in) {
  const auto [consumer, milliseconds] = in.take<2>();
  return future(cantle_consumer_next(handle<cantle_consumer>(consumer), integer(milliseconds, "the wait")));
}

Ref consumer_claim(Arguments& in) {
  const auto [consumer, txn] = in.take<2>();
  return future(cantle_consumer_claim(handle<cantle_consumer>(consumer), handle<cantle_txn>(txn)));
}

Ref checkpoint_name(Arguments& in) {
  std::array<char, CANTLE_KEY_MAX> name{};
  const size_t size = cantle_checkpoint_name(in.key(in.take<1>()[0]), name.data());
  if (size == 0) raise_invalid("the checkpoint's key is invalid; pass the key that you give to consume()");
  return new_bytes({name.data(), size});
}

const Exports kTransactionExports{{"txn_begin", txn_begin},
                                  {"txn_read", txn_read},
                                  {"txn_scan", txn_scan},
                                  {"txn_add", txn_add},
                                  {"txn_savepoint", txn_savepoint},
                                  {"txn_release", txn_release},
                                  {"txn_rollback", txn_rollback},
                                  {"txn_error", txn_error},
                                  {"txn_confirm", txn_confirm},
                                  {"txn_commit", txn_commit},
                                  {"txn_delete_range", txn_delete_range},
                                  {"as_final", as_final},
                                  {"as_failed_check", as_failed_check},
                                  {"consumer_open", consumer_open},
                                  {"consumer_next", consumer_next},
                                  {"consumer_claim", consumer_claim},
                                  {"checkpoint_name", checkpoint_name}};

}  // namespace
}  // namespace cantle::python
