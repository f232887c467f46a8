// The bulk writes of the C++ interface.

#include "lib/api/bulk/writer_handle.h"
#include "lib/api/client_impl.h"

namespace cantle {
inline namespace v0 {
namespace {

// Large enough that handing a chunk to the client's thread costs little for each write.
constexpr size_t kChunkWrites = 1024, kChunkBytes = size_t{1} << 20;

// Returns false at the end of the input.
bool fill_chunk(const WriteSource& next, std::vector<Write>& chunk) {
  for (size_t bytes = 0; chunk.size() < kChunkWrites && bytes < kChunkBytes;) {
    auto write = next();
    if (!write) return false;
    bytes += write->key.name.size() + (write->value ? write->value->size() : 0);
    chunk.push_back(std::move(*write));
  }
  return true;
}

}  // namespace

BulkStatus Client::write_many(const std::string& table, const WriteSource& next, const WriteOptions& options) {
  api::WriterHandle writer(impl_->thread, table, {options.ttl, options.level, options.timeout.value_or(timeout())});
  std::vector<Write> chunk;
  const auto send = [&](bool flush) {
    return impl_->thread->wait<std::monostate>([&](auto done) { writer.write(std::exchange(chunk, {}), flush, done); });
  };
  while (true) {
    bool more = false;
    try {
      more = fill_chunk(next, chunk);
    } catch (...) {
      (void)send(true);  // otherwise a write in flight could overtake the caller's next one
      throw;
    }
    auto status = send(!more);
    if (!status || !more) return {std::move(status), writer.written()};
  }
}

void Client::write_many_async(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
                              std::function<void(BulkStatus)> done) {
  const auto writer = std::make_shared<api::WriterHandle>(
      impl_->thread, table, WriteOptions{options.ttl, options.level, options.timeout.value_or(timeout())});
  writer->write(std::move(writes), true, [writer, done = std::move(done)](Status status) {
    if (done) done({std::move(status), writer->written()});
  });
}

}  // namespace v0
}  // namespace cantle
