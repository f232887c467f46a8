// Watch: streams the changes of a table across failover and repartitioning (cantle-guide(7), WATCHES).
//
// Use
//   Watch watch(client, "orders", {.prefix = "eu/"}, [&] {
//     while (consumer_has_room()) {
//       auto event = watch.next();
//       if (!event) return fail(event.error());
//       if (!*event) return;                         // on_ready is called when there is more
//       consume(**event);
//     }
//   });
//
// Backpressure: stop calling next(), and call it again when there is room. A paused watch sends no requests and holds
// at most one reply per server.
//
// Ownership: the client outlives it. Destroying it ends its polls on the servers, and is allowed inside on_ready.
// Threads: the loop's. on_ready is never called from inside a method, and may be called when nothing is new.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/model/watch_event.h"

namespace cantle::client {

class Client;

class Watch {
 public:
  Watch(Client& client, std::string table, const model::WatchOptions& options, std::function<void()> on_ready);
  ~Watch();
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  // The next event, if one is buffered. An error is final:
  //   feed_lost      the changes after the cursor are gone, or the cursor belongs to another table or timeline
  //   no_such_table  the table does not exist or was dropped
  //   invalid        a bad cursor or prefix
  //   denied
  //   overloaded     the client or a server has too many watches to start another
  //   unavailable    WatchOptions::timeout has passed; resume from cursor()
  base::Result<std::optional<model::WatchEvent>> next();
  // Resumes after the last event that next() returned. URL-safe text whose size grows with the number of partitions.
  // Before the first event it is WatchOptions::from.
  std::string cursor() const;
  // Makes the client's later writes to the table wait until the watch has started, so that it reports them. The watch
  // then starts without calls of next(). Call it right after the constructor.
  void start_before_writes();
  // Asks the servers at once how far their logs go. Another `synced` event follows when the watch has caught up.
  void resync();
  // Quorum tables: whether next() has returned all changes of the key up to this LSN, such as that of a read's stamp.
  bool has_passed(std::string_view key, model::Lsn lsn) const;
  // Whether the value is an encoded Redis string, which could be mistaken for the string. False with stored reads.
  bool is_encoded(const model::WatchEvent& event) const;

 private:
  class Driver;
  std::shared_ptr<Driver> driver_;
};

}  // namespace cantle::client
