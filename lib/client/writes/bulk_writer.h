// BulkWriter: writes a long sequence of puts and deletes to one table, in parallel batches. It is not atomic.
//
//   BulkWriter writer(client, {.table = "orders"}, {.changed = [&] { ... }});
//   while (writer.has_room()) writer.add(next_write());
//   writer.send();   // continue in `changed`, until the input has ended and the writer is idle()
//
// Invariants
//   * The writes of one key are applied in the order of add(), so the last one wins. Those in between may be skipped.
//   * At most `window` writes are in flight, and a base::Transfer limits their bytes.
//   * A caller that adds only while has_room() keeps the memory bounded.
//   * If the servers refuse a write as invalid or too large, or its condition fails, all earlier writes are still sent.
//     After any other error, nothing more is sent.
// Threads: the loop's. Ownership: the client outlives it. A hook must not destroy it.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "lib/client/client.h"
#include "lib/client/writes/logic/write_queue.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/transfer.h"

namespace cantle::client {

constexpr size_t kBulkWindow = 2048;

// Sends writes of different keys together. If one is `only_absent`, they are a transaction, so condition_failed means
// that none was applied.
void write_together(Client& client, const std::string& table, std::span<const BulkWrite> writes,
                    const WriteOptions& options, Done<base::Nothing> done);

class BulkWriter {
 public:
  struct Options {
    std::string table;
    WriteOptions write{};  // the timeout applies to each batch
    size_t window = kBulkWindow;
    WriteQueue::Limits group{};      // one batch
    std::string_view unit = "item";  // what BulkWrite::number counts; a literal
  };
  // All but `changed` may be empty.
  struct Hooks {
    std::function<void()> changed;  // has_room(), idle(), written() or error() may have changed
    // The number of writes that may be sent now. After returning 0, call send() when there is more.
    std::function<size_t()> allowance{};
    std::function<void(const WriteQueue::Group&)> sent{};
    std::function<void(const WriteQueue::Group&, base::Instant sent)> stored{};
    std::function<void()> drained{};  // the last batch in flight has ended
    // With this hook, a write that is refused in this way is skipped. Without it, the write becomes the writer's error.
    std::function<void(const BulkWrite&, const base::Error&)> rejected{};
  };

  BulkWriter(Client& client, Options options, Hooks hooks);

  void add(BulkWrite&& write);
  // Sends what the window allows. The writer sends the rest by itself.
  void send();
  // Fails the writer, which still sends the writes that have been added.
  void end_input(base::Error why);
  // Fails the writer, which sends nothing more.
  void stop(base::Error why);

  bool has_room() const;
  // Nothing is in flight, and nothing is left to send.
  bool idle() const { return queue_.out() == 0 && (stopped_ || queue_.waiting() == 0); }
  size_t in_flight() const { return queue_.out(); }
  // The number of leading writes that are stored or skipped. Later ones may be stored too.
  uint64_t written() const { return written_; }
  uint64_t added() const { return written_ + finished_.size(); }
  // That of the earliest write that failed.
  const std::optional<base::Error>& error() const { return error_; }

 private:
  void drop_writes_after_error(WriteQueue::Group& group);
  void send_group(WriteQueue::Group&& group);
  void take_reply(WriteQueue::Group&& group, base::Instant sent, const base::Status& reply);
  void take_refusal(WriteQueue::Group&& group, const base::Error& error);
  void mark_finished(const WriteQueue::Group& group);
  void fail_at(uint64_t position, base::Error error);

  Client& client_;
  Options options_;
  const Hooks hooks_;
  MapPtr map_;
  const WriteQueue::PartitionOf partition_of_;
  WriteQueue queue_;
  base::Transfer transfer_;
  uint64_t written_ = 0;
  std::deque<bool> finished_;  // for each write from position `written_`
  std::optional<base::Error> error_;
  uint64_t error_position_ = UINT64_MAX;
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::client
