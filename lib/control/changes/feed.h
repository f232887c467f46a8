// Feed: collects the changes of one table whenever the loop runs, and divides them at a mark.
// It omits the messages that Redis clients publish.
#pragma once

#include "lib/client/client.h"
#include "lib/client/watch/logic/cursor.h"
#include "lib/client/watch/watch.h"
#include "lib/common/model/messages/mark_messages.h"
#include "lib/control/changes/change_set.h"

namespace cantle::backup {

class Feed {
 public:
  // An empty `cursor` starts now. `collected` is called after each batch of changes.
  Feed(client::Client& client, client::MapPtr map, const std::string& cursor, std::string scratch_directory,
       std::function<void()> collected);

  const client::MapPtr& map() const { return map_; }
  bool ordered() const { return map_->replication == model::Replication::quorum; }
  // An error is final.
  const base::Status& status() const { return status_; }
  size_t memory() const { return changes_.memory() + later_.memory(); }
  uint64_t file_bytes() const { return changes_.file_bytes() + later_.file_bytes(); }
  void spill();
  // Stops collecting, and sets status().
  void fail(base::Error error) { status_ = base::fail(std::move(error)); }
  // Discards the changes and collects no more. The batch is then empty, and complete as soon as it has an end.
  void drop();
  bool dropped() const { return dropped_; }
  // For a table that got Redis pages after map(): omits its messages, including those collected so far.
  void omit_messages();
  // Checks for changes every few seconds while there are few, instead of keeping a request open on the servers.
  void poll_slowly() { slow_ = true; }
  // Of all changes so far, with an overhead for each.
  uint64_t received_bytes() const { return received_bytes_; }

  // A paused feed collects nothing, so that it holds no change that is later than a mark that is being taken.
  void pause(bool paused);
  // Makes caught_up() false until the servers have nothing more to send.
  void catch_up();
  bool caught_up() const { return caught_up_; }

  // Keeps the changes after `mark` for the next batch. Fails the feed if the mark is from another history.
  void end_at(const model::Mark& mark);
  // For a push table: ends the batch with what has been collected.
  void end_now();
  // Undoes end_at() or end_now().
  void cancel_end();
  bool complete() const { return complete_; }
  struct Batch {
    ChangeSet changes;
    std::string cursor;  // continues after them
  };
  // Once complete.
  Batch take();
  // For a caller that wants one large batch in parts: returns what it has so far, and discards the changes after its
  // end.
  ChangeSet take_part();

 private:
  void open(const std::string& cursor);
  void on_ready();
  void collect();
  base::Status add(const model::WatchEvent& event);
  void check_end();

  client::Client& client_;
  client::MapPtr map_;
  std::string directory_;
  std::function<void()> collected_;
  ChangeSet changes_{directory_}, later_{directory_};
  std::optional<proto::watch::Cursor> end_;
  std::string begin_cursor_, end_cursor_;  // of the batch
  base::Status status_ = base::ok();
  uint64_t received_bytes_ = 0;
  bool paused_ = false, caught_up_ = false, complete_ = false, backlog_ = false, dropped_ = false, slow_ = false;
  bool omits_messages_;
  bool confirmed_ = false;  // the servers have accepted the first cursor
  std::unique_ptr<client::Watch> watch_;
  io::Timer timer_{client_.loop(), [this] { collect(); }};
};

}  // namespace cantle::backup
