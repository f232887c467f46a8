// The bulk writes and range deletes of the C interface.

#include "lib/api/bulk/writer_handle.h"
#include "lib/api/c/handles.h"

struct cantle_writer : cantle::capi::Handle {
  static constexpr const char* kName = "the writer";
  std::optional<cantle::api::WriterHandle> open;
};

namespace cantle::capi {
namespace {

cantle_future* add_writes(cantle_writer* writer, const cantle_key* keys, const cantle_bytes* values, size_t count,
                          bool puts) {
  return new_future([&](const Complete& done) {
    check_array(keys, count, "the list of keys");
    if (puts) check_array(values, count, "the list of values");
    std::vector<Write> writes(count);
    for (size_t i = 0; i < count; ++i) {
      writes[i].key = key_of(keys[i]);
      if (puts) writes[i].value = bytes_of(values[i], "the value");
    }
    usable(writer).open->write(std::move(writes), false, done);
  });
}

}  // namespace

extern "C" {

cantle_writer* cantle_writer_open(cantle_client* client, const char* table, const cantle_options* options) {
  return new_handle<cantle_writer>([&](cantle_writer& writer) {
    auto how = options_of(options, kTtl | kLevel).write();
    writer.thread = usable(client).thread;
    how.timeout = how.timeout.value_or(client->timeout);
    writer.open.emplace(writer.thread, table_of(table), how);
  });
}

cantle_future* cantle_writer_put(cantle_writer* writer, const cantle_key* keys, const cantle_bytes* values,
                                 size_t count) {
  return add_writes(writer, keys, values, count, true);
}

cantle_future* cantle_writer_delete(cantle_writer* writer, const cantle_key* keys, size_t count) {
  return add_writes(writer, keys, nullptr, count, false);
}

cantle_future* cantle_writer_flush(cantle_writer* writer) {
  return new_future([&](const Complete& done) { usable(writer).open->write({}, true, done); });
}

uint64_t cantle_writer_written(const cantle_writer* writer) {
  return writer != nullptr && writer->open ? writer->open->written() : 0;
}

void cantle_writer_free(cantle_writer* writer) {
  free_handle(writer, [](const cantle_writer&) {});
}

cantle_future* cantle_delete_range(cantle_client* client, const cantle_range* range, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    const auto keys = key_range_of(range);
    const auto how = options_of(options, kLevel | kDryRun);
    usable(client).thread->request<uint64_t>(done, &api::Session::remove_range, table_of(range->table), keys,
                                             RemovePrefixOptions{how.dry_run, how.level, how.timeout});
  });
}

cantle_future* cantle_delete_prefix(cantle_client* client, const char* table, cantle_bytes prefix,
                                    const cantle_options* options) {
  cantle_range range{};
  range.table = table;
  range.prefix = prefix;
  return cantle_delete_range(client, &range, options);
}

}  // extern "C"
}  // namespace cantle::capi
