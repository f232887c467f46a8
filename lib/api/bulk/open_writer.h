// OpenWriter: the state of one put_many() or cantle_writer in a Session.
// Threads: the loop's.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/api/cantle/types.h"
#include "lib/client/writes/bulk_writer.h"

namespace cantle::api {

class Session;

class OpenWriter {
 public:
  // Keeps `*written` equal to the number of leading writes that are stored.
  OpenWriter(std::string table, const WriteOptions& options, std::shared_ptr<std::atomic<uint64_t>> written)
      : table_(std::move(table)), options_(options), written_(std::move(written)) {}
  ~OpenWriter();
  OpenWriter(const OpenWriter&) = delete;
  OpenWriter& operator=(const OpenWriter&) = delete;

  // Calls `done` when there is room for more or, with `flush`, when all writes are stored. An error is final, and is
  // reported once nothing is in flight.
  void write(Session& session, std::vector<Write> writes, bool flush, Callback<std::monostate> done);

 private:
  base::Status add(client::Client& client, const model::Metadata& map, std::vector<Write>& writes);
  void fail(Error error);
  void report();

  const std::string table_;
  const WriteOptions options_;
  const std::shared_ptr<std::atomic<uint64_t>> written_;
  std::optional<client::BulkWriter> writer_;  // once the table's map is known
  size_t dimensions_ = 0;
  std::optional<Error> error_;  // of a write that did not reach `writer_`
  Callback<std::monostate> done_;
  bool flush_ = false, finding_map_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::api
