// ChangeFeeds: follows all changes of the table for some clients, with one watch per token.
//
// Invariant: once join() has succeeded, every later change is reported for the client, or its loss is.
#pragma once

#include <map>
#include <set>

#include "cmd/respgate/server/table.h"
#include "lib/common/model/watch_event.h"

namespace cantle::respgate {

// The position in its key's log of a state that was read with a stamp.
base::Result<model::Lsn> lsn_of_read(const model::TxnValue& state);

class ChangeFeeds {
 public:
  using Clients = std::set<uint64_t>;
  using OnChange = std::function<void(const model::WatchEvent&, const Clients&)>;  // may call leave()
  using OnLoss = std::function<void(uint64_t client)>;

  // `on_batch` is called after the changes that arrived together.
  ChangeFeeds(OnChange on_change, OnLoss on_loss, std::function<void()> on_batch = {})
      : on_change_(std::move(on_change)), on_loss_(std::move(on_loss)), on_batch_(std::move(on_batch)) {}

  // Calls `done`, possibly from inside the call, when the token's watch has caught up. The error is a reply.
  void join(uint64_t id, const Table& table, const client::Done<base::Nothing>& done);
  void leave(uint64_t id);
  // Calls `done` when the token's watch has reported every change of the stored keys so far. It is called once, within
  // the table's timeout, and never from inside this call.
  void catch_up(const Table& table, const std::set<std::string>& keys, client::Done<base::Nothing> done);
  bool covers(uint64_t id) const;  // it has joined successfully
  std::vector<uint64_t> clients() const;
  bool empty() const { return joined_.empty(); }

 private:
  struct Feed;
  using FeedPtr = std::shared_ptr<Feed>;

  void pump(const FeedPtr& feed);
  void read_changes(const FeedPtr& feed);
  void fail(const FeedPtr& feed, const base::Error& error);

  OnChange on_change_;
  OnLoss on_loss_;
  std::function<void()> on_batch_;
  std::map<const client::Client*, FeedPtr> feeds_;
  std::map<uint64_t, FeedPtr> joined_;
};

}  // namespace cantle::respgate
