// SweepPause: keeps respgate's sweeper from deleting loaded pages whose head has not arrived yet.
//
// The pause is a record with a TTL. It is never deleted, so it also covers concurrent loads and the gaps between the
// parts of a dump. See lib/design/redis.md.
#pragma once

#include "cmd/partc/bulk/load.h"
#include "lib/common/io/timer.h"

namespace cantle::partc {

class SweepPause {
 public:
  SweepPause(client::Client& client, const client::LoadOptions& options, client::Loader& loader);

  // Passes the portion to the loader, after starting the pause if it needs one. A failure stops the loader.
  void add(client::InputFeed::Portion&& portion);
  // Starts the pause unless it has started. Runs the loop.
  base::Status start();
  // Checks that a pause, if there is one, has lasted until now. Runs the loop.
  base::Status confirm();

 private:
  void create(const client::Done<base::Nothing>& done);
  void renew(const client::Done<base::Nothing>& done);
  void keep(const base::Status& status);

  client::Client& client_;
  const client::LoadOptions& options_;
  client::Loader& loader_;
  client::InputFeed::Portion waiting_;
  bool started_ = false;
  io::Timer renewal_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partc
