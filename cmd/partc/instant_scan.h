// InstantScan: the pages of a range of a quorum table, all from snapshots that were taken at one instant.
#pragma once

#include <map>
#include <memory>

#include "cmd/partc/bulk/pages.h"
#include "lib/io/timer.h"
#include "lib/model/messages/mark_messages.h"

namespace cantle::partc {

class InstantScan {
 public:
  // Null if a server is too old.
  static base::Result<std::unique_ptr<InstantScan>> open(client::Client& client, client::MapPtr map,
                                                         const model::ScanRequest& request, base::Duration timeout);
  InstantScan(client::Client& client, client::MapPtr map, model::Mark mark, base::Duration timeout);
  ~InstantScan();
  InstantScan(const InstantScan&) = delete;
  InstantScan& operator=(const InstantScan&) = delete;

  base::Result<model::ScanReply> page(model::ScanRequest request);

 private:
  // Returns the number of requests in flight.
  std::shared_ptr<size_t> tell_servers(bool release);
  void release();

  client::Client& client_;
  client::MapPtr map_;
  model::Mark mark_;
  client::PageSource pages_;
  io::Timer keep_alive_{client_.loop(), [this] { tell_servers(false); }};
};

}  // namespace cantle::partc
