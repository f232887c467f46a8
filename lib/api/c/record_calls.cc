// The reads and writes of the C interface.

#include "lib/api/c/handles.h"

namespace cantle::capi {
namespace {

using api::Session;

void write_record(api::IoThread& thread, const char* table, Write write, const RequestOptions& options,
                  const Complete& done) {
  if (options.expect)
    return thread.request<Version>(done, &Session::cas, table_of(table), std::move(write), *options.expect,
                                   options.update());
  std::vector<Write> writes;
  writes.push_back(std::move(write));
  thread.request<Version>(done, &Session::batch, table_of(table), std::move(writes), options.write());
}

}  // namespace

extern "C" {

cantle_future* cantle_get(cantle_client* client, const char* table, cantle_key key, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<Record>(done, &Session::get, table_of(table), key_of(key),
                                           options_of(options, kLevel).read());
  });
}

cantle_future* cantle_get_many(cantle_client* client, const char* table, const cantle_key* keys, size_t count,
                               const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    std::vector<Key> wanted;
    for (const auto& key : array_of(keys, count, "the list of keys")) wanted.push_back(key_of(key));
    usable(client).thread->request<Records>(done, &Session::get_many, table_of(table), std::move(wanted),
                                            options_of(options, kLevel).read());
  });
}

cantle_future* cantle_put(cantle_client* client, const char* table, cantle_key key, cantle_bytes value,
                          const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    auto& thread = *usable(client).thread;
    const auto how = options_of(options, kTtl | kLevel | kExpect | kKeepTtl);
    if (!how.keep_ttl) return write_record(thread, table, {key_of(key), bytes_of(value, "the value")}, how, done);
    thread.request<Written>(done, &Session::put_keep_ttl, table_of(table), key_of(key), bytes_of(value, "the value"),
                            how.expect, how.update());
  });
}

cantle_future* cantle_delete(cantle_client* client, const char* table, cantle_key key, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    write_record(*usable(client).thread, table, {key_of(key), {}}, options_of(options, kLevel | kExpect), done);
  });
}

cantle_future* cantle_batch(cantle_client* client, const cantle_op* ops, size_t count, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    auto given = ops_of(ops, count);
    if (given.empty()) refuse("a batch needs at least one operation");
    std::vector<Write> writes;
    for (auto& op : given) {
      const bool put = op.kind == TxnOp::Kind::put && !op.keep_ttl && !op.ttl;
      if (op.table != given.front().table || (!put && op.kind != TxnOp::Kind::remove))
        refuse("operation " + std::to_string(writes.size() + 1) +
               ": a batch takes only puts without their own TTL and deletes, in one table; use a transaction");
      writes.push_back({std::move(op.key), put ? std::optional(std::move(op.value)) : std::nullopt});
    }
    usable(client).thread->request<std::vector<Version>>(done, &Session::batch_versions, given.front().table,
                                                         std::move(writes), options_of(options, kTtl | kLevel).write());
  });
}

cantle_future* cantle_delete_existing(cantle_client* client, const char* table, cantle_key key,
                                      const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<bool>(done, &Session::remove_existing, table_of(table), key_of(key),
                                         options_of(options, kOnlyTimeout).timeout);
  });
}

cantle_future* cantle_append(cantle_client* client, const char* table, cantle_key key, cantle_bytes bytes,
                             const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<int64_t>(done, &Session::append, table_of(table), key_of(key),
                                            bytes_of(bytes, "the value"), options_of(options, kTtl).update());
  });
}

cantle_future* cantle_increment(cantle_client* client, const char* table, cantle_key key, int64_t by,
                                const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<Counter>(done, &Session::increment_counter, table_of(table), key_of(key), by,
                                            options_of(options, kTtl).update());
  });
}

cantle_future* cantle_touch(cantle_client* client, const char* table, cantle_key key, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<Written>(done, &Session::touch, table_of(table), key_of(key),
                                            options_of(options, kTtl).update());
  });
}

}  // extern "C"
}  // namespace cantle::capi
