// Transactions that run a function.

#include "lib/api/python/native/results.h"

namespace cantle::python {
namespace {

cantle_txn* only_txn(Arguments& in) { return handle<cantle_txn>(in.take<1>()[0]); }

Ref txn_begin(Arguments& in) {
  const auto [client, timeout] = in.take<2>();
  return own<cantle_txn_free>(cantle_txn_begin(handle<cantle_client>(client), positive_ms(timeout, "timeout")));
}

Ref txn_read(Arguments& in) {
  const auto [txn, ops] = in.take<2>();
  const auto reads = in.ops(ops);
  return future(cantle_txn_read(handle<cantle_txn>(txn), reads.data(), reads.size()));
}

Ref txn_scan(Arguments& in) {
  const auto [txn, selected] = in.take<2>();
  const auto range = in.range(selected);
  return future(cantle_txn_scan(handle<cantle_txn>(txn), &range));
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
                                  {"as_final", as_final}};

}  // namespace
}  // namespace cantle::python
