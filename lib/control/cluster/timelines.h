// Timelines: starts timelines (lib/common/model/timeline.h), and closes tables to other writers while a tool fills
// them.
//
// Every call runs the event loop, so none may be made from a callback.
#pragma once

#include <vector>

#include "lib/client/client.h"
#include "lib/client/metadata/md_client.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/model/messages/mark_messages.h"
#include "lib/common/model/timeline.h"

namespace cantle::client {

class Timelines {
 public:
  // `timeout` applies to each request for a map or a fence.
  Timelines(coord::SyncSession& coord, MdClient& md, base::Duration timeout)
      : coord_(coord), md_(md), timeout_(timeout) {}

  // If a dropped table had the same name, starts the table on a later timeline.
  base::Status prepare_new(model::ops::CreateTable& create);
  // Starts the table closed, on a timeline later than `source` and those of dropped tables with the same name.
  base::Status prepare_copy(model::ops::CreateTable& create, model::Timeline source);

  // Starts a timeline later than `above` and the table's own. Returns the new map.
  base::Result<MapPtr> start(const model::Metadata& table, model::Timeline above = {});
  // Does nothing if the table has reached the rank of `timeline`.
  base::Result<MapPtr> start_at(const model::Metadata& table, model::Timeline timeline);

  // Returns the fence for BatchWriter.
  base::Result<uint64_t> close(Client& client, const std::vector<MapPtr>& tables);
  // Closes the map of a table that was fenced before cluster format 6, when only its logs were closed.
  base::Status close_old_map(const model::Metadata& table);
  // A quorum table opens only when all its leaders are on its timeline.
  base::Status open(Client& client, const std::vector<MapPtr>& tables);

 private:
  model::Timeline next(model::Timeline above);
  base::Result<std::optional<model::Timeline>> last_dropped(const std::string& name);
  base::Result<MapPtr> current(const model::Metadata& table);
  base::Result<MapPtr> commit(const model::Metadata& table, const model::ops::SetOption& setting);
  base::Result<uint64_t> set_access(Client& client, const std::vector<MapPtr>& tables, bool closed);

  coord::SyncSession& coord_;
  MdClient& md_;
  base::Duration timeout_;
};

}  // namespace cantle::client
