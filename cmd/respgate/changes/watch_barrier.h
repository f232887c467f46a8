// WatchBarrier: finds out when a watch has returned every change of some keys that was committed before it began.
//
// It reads the keys at their leaders, which waits for any transaction that is writing them, and then compares those log
// positions with the watch's.
#pragma once

#include <map>
#include <set>

#include "cmd/respgate/server/table.h"
#include "lib/client/watch/watch.h"

namespace cantle::respgate {

// The position in its key's log of a state that was read with a stamp.
base::Result<model::Lsn> lsn_of_read(const model::TxnValue& state);

class WatchBarrier : public std::enable_shared_from_this<WatchBarrier> {
 public:
  // `done` is called once, within the table's timeout, and never from inside start(). The watch may end at any time.
  WatchBarrier(Table table, std::weak_ptr<client::Watch> watch, client::Done<base::Nothing> done)
      : table_(std::move(table)), watch_(std::move(watch)), done_(std::move(done)) {}

  void start(const std::set<std::string>& keys);
  void check();  // call it when the watch has advanced and its events have been handled
  bool finished() const { return !done_; }

 private:
  void read(std::vector<std::string> keys);
  void poll(base::Instant deadline);
  void finish(const base::Status& status);

  const Table table_;
  std::weak_ptr<client::Watch> watch_;
  client::Done<base::Nothing> done_;
  std::map<std::string, model::Lsn> targets_;
  size_t reads_ = 0;  // in progress
};

}  // namespace cantle::respgate
