// Marker: takes marks (lib/common/model/messages/mark_messages.h) and sets fences (lib/common/model/fence.h), for
// tools. Calls other than send() run the client's loop.
#pragma once

#include <vector>

#include "lib/client/client.h"
#include "lib/common/io/task.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::client {

model::MarkRequest mark_request(const std::vector<MapPtr>& tables);
// base::is_retryable() of the error's code.
bool is_transient(const base::Error& error);
// Repeats `attempt`, with growing pauses, until it succeeds, fails for good or `timeout` has passed.
base::Status retry_transient(io::Loop& loop, base::Duration timeout, const std::function<base::Status()>& attempt);

// A partition server that is running, chosen at random; a fit one if possible.
base::Result<model::ServerId> any_server(Client& client);

class Marker {
 public:
  explicit Marker(Client& client) : client_(client) {}

  // Without tables, the mark has only the cluster's time, or this host's if the caller's roles do not allow marks.
  base::Result<model::Mark> attempt(model::MarkRequest request);
  // The request of an attempt that began at `begun`, for a caller that cannot run the loop. After a failure, the caller
  // refreshes the client's servers.
  io::Task<model::Mark> send(model::MarkRequest request, base::Instant begun);
  base::Result<model::Mark> take(const model::MarkRequest& request, base::Duration timeout);
  // Gives all partitions one new fence, which every range of the result has. After an error, some may have it.
  base::Result<model::Mark> fence(const std::vector<MapPtr>& tables, bool closed, base::Duration timeout);
  // Whether the last attempt only has to wait for its turn.
  bool is_queued() const { return refused_since_.has_value(); }

 private:
  base::Result<model::Mark> conclude(base::Result<model::Mark> mark, base::Instant sent, bool time_only);

  Client& client_;
  unsigned failures_ = 0;                       // consecutive
  uint32_t lapse_ms_ = model::kMarkLapseMinMs;  // of the next attempt
  std::optional<base::Instant> refused_since_;
};

// Client::batch() for the holder of a closed fence, or with 0 for an ordinary client. `ops` is not empty.
void fenced_batch(Client& client, const std::string& table, uint64_t fence, std::vector<model::BatchOp> ops,
                  const WriteOptions& options, Done<model::WriteReply> done);

}  // namespace cantle::client
