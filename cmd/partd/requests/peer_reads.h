// PeerReads: reads keys from the other replicas of push tables, with one request per server and loop iteration.
//
// Reads with different timeouts go in separate requests.
#pragma once

#include <functional>
#include <map>
#include <string_view>
#include <utility>
#include <vector>

#include "cmd/partd/links.h"
#include "cmd/partd/wire/push_read_batch.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"

namespace cantle::partd {

class PeerReads {
 public:
  PeerReads(io::Loop& loop, Links& links) : loop_(loop), links_(links) {}

  // `done` is called once, never from inside read().
  using Done = std::function<void(base::Result<model::PushReadReply>)>;
  void read(const model::ServerId& to, const model::Envelope& envelope, std::string_view key, base::Duration timeout,
            Done done);

 private:
  struct Batch {
    model::PushReadBatch message;
    std::vector<std::vector<Done>> done;  // parallel to the groups and their keys
    size_t keys = 0;
  };
  void flush();
  void send(const model::ServerId& to, base::Duration timeout, Batch batch);
  void answered(const model::ServerId& to, base::Instant deadline, Batch& batch,
                const base::Result<std::string_view>& answer);
  void read_one(const model::ServerId& to, const model::PushRead& message, base::Duration timeout, Done done);

  io::Loop& loop_;
  Links& links_;
  std::map<std::pair<model::ServerId, base::Duration>, Batch> open_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
