// Loader: writes the records of an input into a table, as fast as it may, and measures.
//
// Use
//   Loader loader(client, options, {.rejected = …, .finished = …});
//   loader.start();
//   … loader.add(std::move(portion)) whenever loader.hungry() … with portion.last the input ends
//
// Invariants
//   * Those of BulkWriter (lib/client/writes/bulk_writer.h), which does the writing.
//   * Every record ends up acknowledged, kept, rejected (with its line and why), or as the reason why the load failed.
// Threads: the loop's.
#pragma once

#include <functional>
#include <string>

#include "cmd/partc/bulk/input_feed.h"
#include "cmd/partc/bulk/stats.h"
#include "lib/common/base/lifetime.h"
#include "lib/client/writes/bulk_writer.h"

namespace cantle::client {

// What a load does with a record whose key is already in the table.
enum class Existing : uint8_t { overwrite, keep, refuse };

struct LoadOptions {
  std::string table;
  model::Level level = model::Level::unspecified;
  base::Duration timeout = std::chrono::seconds(60);  // of one write, all its attempts together
  size_t window = kBulkWindow;                        // records under way
  WriteQueue::Limits group;                           // one request
  double rate = 0;                                    // records a second; 0: no limit
  std::optional<uint64_t> ttl_ms{};                   // of records without an expiry time
  Existing existing = Existing::overwrite;
  bool has_redis_pages = false;  // LoadGuard then decides which pages and owner records are written
};

struct LoadFigures {
  uint64_t acknowledged = 0, bytes = 0;  // records, and bytes of their keys and values
  uint64_t rejected = 0;
  uint64_t kept = 0;  // not written, because of Existing::keep
  uint64_t requests = 0;
  uint64_t input_bytes = 0;
  base::Instant begun, ended;
  base::Duration longest_gap{0};
  base::Instant longest_gap_end;
  Histogram latency;  // of a request

  double seconds(base::Instant now) const;
  double records_per_second(base::Instant now) const;
  double bytes_per_second(base::Instant now) const;
};

struct LoadHooks {
  std::function<void(const Rejected&)> rejected;
  std::function<void(base::Instant end, base::Duration gap)> gap;  // each gap as it ends; may be null
  std::function<void(base::Status)> finished;                      // once
  std::function<void()> hungry;                                    // wants another portion
};

class Loader {
 public:
  Loader(Client& client, LoadOptions options, LoadHooks hooks);
  ~Loader();

  void start();
  void add(InputFeed::Portion&& portion);
  void stop(base::Error why);  // sends nothing more; finished() when what is under way has ended

  const LoadFigures& figures() const { return figures_; }
  size_t under_way() const { return writer_.in_flight(); }

 private:
  BulkWriter::Hooks writer_hooks();
  size_t allowance();
  void changed();
  void feed();
  void finish_if_over();

  Client& client_;
  const LoadOptions options_;
  LoadHooks hooks_;
  BulkWriter writer_;
  Pacer pacer_;
  GapMeter gaps_;
  LoadFigures figures_;
  io::Timer wake_;
  bool asked_ = false, input_over_ = false, finished_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::client
