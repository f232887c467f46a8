#include "cmd/partc-backup/backup/ranges/journal_replay.h"

#include "cmd/partc-backup/backup/logic/changed_keys.h"
#include "lib/common/io/loop.h"
#include "lib/control/changes/logic/positions.h"

namespace cantle::backup {

base::Status wait_for_feed(io::Loop& loop, storage::Storage& folder, const Feed& feed, base::Duration timeout,
                           const std::function<bool()>& full) {
  constexpr base::Duration kTickEvery = std::chrono::milliseconds(20);
  const auto ended = [&] { return feed.complete() || !feed.status() || full(); };
  for (const auto deadline = loop.refresh_now() + timeout; !ended() && loop.refresh_now() < deadline;) {
    loop.run_for(kTickEvery, ended);
    TRY(folder.tick());
  }
  return base::ok();
}

base::Status replay_journals(client::Client& client, storage::Storage& folder, const Replay& replay,
                             const model::Mark& mark, const std::function<base::Status(const ChangeSet&)>& apply) {
  const auto& from = replay.from;
  const auto changed = changed_keys(from, proto::marks::cursor_at(mark, from.table));
  for (const auto& position : from.positions) {
    if (!overlaps(changed, position.keys)) continue;
    const auto cursor = proto::watch::format_cursor({from.table, "", {position}, from.timeline});
    Feed feed(client, replay.map, cursor, folder.scratch_directory(), [] {});
    feed.end_at(mark);
    const auto full = [&] { return feed.memory() + feed.file_bytes() >= replay.batch_bytes; };
    for (auto deadline = client.loop().refresh_now() + replay.timeout; !feed.complete();) {
      feed.pause(false);
      TRY(wait_for_feed(client.loop(), folder, feed, deadline - client.loop().refresh_now(), full));
      feed.pause(true);
      TRY(feed.status());
      if (const auto changes = feed.take_part(); !changes.empty()) {
        TRY(apply(changes));
        deadline = client.loop().refresh_now() + replay.timeout;
      } else if (!feed.complete() && client.loop().refresh_now() >= deadline) {
        return base::fail(base::Code::unavailable, "timed out reading the changes of table " + replay.map->name +
                                                       " (see zkctl status); repeat the command to resume");
      }
    }
  }
  return base::ok();
}

}  // namespace cantle::backup
