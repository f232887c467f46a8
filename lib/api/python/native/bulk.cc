// Bulk writes and range deletes.

#include "lib/api/python/native/arguments.h"

namespace cantle::python {
namespace {

// Large enough that handing a chunk to the client's thread costs little for each item.
constexpr size_t kChunkItems = 1024, kChunkBytes = size_t{1} << 20;

// Items that have been converted, but not yet passed to the library.
struct Chunk {
  Arguments kept;
  std::vector<cantle_key> keys;
  std::vector<cantle_bytes> values;  // empty for deletes
  size_t bytes = 0;
};

void free_chunk(Chunk* chunk) { delete chunk; }

Ref is_full(const Chunk& chunk) { return new_bool(chunk.keys.size() >= kChunkItems || chunk.bytes >= kChunkBytes); }

// For other types than these, key() keeps what it needs. Keeping a whole Record would also keep its value.
cantle_key kept_key(Chunk& chunk, PyObject* key) {
  if (PyUnicode_Check(key) || PyBytes_Check(key)) chunk.kept.keep(Ref::borrow(key));
  return chunk.kept.key(key);
}

Ref chunk_new(Arguments&) { return own<free_chunk>(new Chunk); }

Ref chunk_put(Arguments& in) {
  const auto [given, pair] = in.take<2>();
  auto& chunk = *handle<Chunk>(given);
  if ((!PyTuple_Check(pair) && !PyList_Check(pair)) || PySequence_Size(pair) != 2)
    raise_type_error("each record must be a (key, value) pair, not " + repr(pair).substr(0, 100));
  const auto item = [both = pair](Py_ssize_t i) {
    return Ref(run_python([&] { return PySequence_GetItem(both, i); }));
  };
  const auto key = kept_key(chunk, item(0).get());
  const auto value = chunk.kept.data(chunk.kept.keep(item(1)), "the value");
  chunk.keys.push_back(key);
  chunk.values.push_back(value);
  chunk.bytes += key.name.size + value.size;
  return is_full(chunk);
}

Ref chunk_delete(Arguments& in) {
  const auto [given, item] = in.take<2>();
  auto& chunk = *handle<Chunk>(given);
  chunk.bytes += chunk.keys.emplace_back(kept_key(chunk, item)).name.size;
  return is_full(chunk);
}

Ref writer_open(Arguments& in) {
  const auto [client, table, ttl, level, timeout] = in.take<5>();
  const auto options = options_of(timeout, level, ttl);
  return own<cantle_writer_free>(cantle_writer_open(handle<cantle_client>(client), in.text(table), &options));
}

Ref writer_take(Arguments& in) {
  const auto [given, source] = in.take<2>();
  auto* const writer = handle<cantle_writer>(given);
  const auto chunk = std::exchange(*handle<Chunk>(source), Chunk());
  return future(chunk.values.empty()
                    ? cantle_writer_delete(writer, chunk.keys.data(), chunk.keys.size())
                    : cantle_writer_put(writer, chunk.keys.data(), chunk.values.data(), chunk.keys.size()));
}

Ref writer_flush(Arguments& in) { return future(cantle_writer_flush(handle<cantle_writer>(in.take<1>()[0]))); }

Ref writer_written(Arguments& in) {
  return new_int(static_cast<int64_t>(cantle_writer_written(handle<cantle_writer>(in.take<1>()[0]))));
}

Ref delete_range(Arguments& in) {
  const auto [client, range, dry_run, level, timeout] = in.take<5>();
  const auto keys = in.range(range);
  auto options = options_of(timeout, level);
  options.dry_run = flag(dry_run);
  return future(cantle_delete_range(handle<cantle_client>(client), &keys, &options));
}

const Exports kBulkExports{{"chunk_new", chunk_new},           {"chunk_put", chunk_put},
                           {"chunk_delete", chunk_delete},     {"writer_open", writer_open},
                           {"writer_take", writer_take},       {"writer_flush", writer_flush},
                           {"writer_written", writer_written}, {"delete_range", delete_range}};

}  // namespace
}  // namespace cantle::python
