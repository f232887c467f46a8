#include "cmd/respgate/server/access.h"

#include <utility>

#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::respgate {

// Only a leader knows its fence, so this asks all replicas of one partition and takes the first complete answer.
void read_access(const Table& table, const client::Done<model::TableAccess>& done) {
  struct Answers {
    size_t pending = 0;
    base::Result<model::TableAccess> best = base::fail(base::Code::unavailable, "the table has no servers");
  };
  const auto answers = std::make_shared<Answers>();
  const auto map = table.client().map_in_hand(table.name());
  if (!map || map->partitions.empty()) return done(answers->best);
  const auto on_reply = [table, answers, done](const base::Result<std::string_view>& bytes) {
    if (answers->pending == 0) return;
    auto access = bytes ? wire::decode<model::TableAccess>(*bytes) : base::fail(bytes.error());
    const bool complete = access && access->closed.has_value();
    if (access || !answers->best) answers->best = std::move(access);
    answers->pending = complete ? 0 : answers->pending - 1;
    if (answers->pending > 0) return;
    if (!complete) table.client().refresh_in_background(table.name(), std::chrono::seconds(1));  // it may have moved
    done(answers->best);
  };
  const auto& replicas = map->partitions.front().assignments;
  answers->pending = replicas.size();
  for (const auto& replica : replicas)
    table.client().call(replica.server, kRpc.table_access, wire::encode(model::TableAccessRequest{table.name()}),
                        report_timeout(table), on_reply);
}

}  // namespace cantle::respgate
