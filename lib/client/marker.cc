#include "lib/client/marker.h"

#include <algorithm>
#include <functional>
#include <optional>

#include "lib/client/transport/connections.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/task_deadline.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/mark_lapse.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

namespace {

// A loaded cluster gets more time for each step.
uint32_t mark_lapse_ms(unsigned failures) {
  return std::min(model::kMarkLapseMinMs << std::min(failures / 2, 4U), model::kMarkLapseMaxMs);
}

// The readers of a table can share marks only if they ask the same server.
std::optional<model::ServerId> snapshot_coordinator(Client& client, const std::string& table) {
  const auto map = client.map_in_hand(table);
  if (!map || map->partitions.empty()) return std::nullopt;
  for (const auto& replica : map->partitions.front().assignments)
    if (const auto* server = client.servers().find(replica.server); server && server->live && suits_clients(*server))
      return replica.server;
  return std::nullopt;
}

io::Task<> refresh_for_mark(Servers& servers) {
  co_await io::wait([&servers](const io::Wake& wake) { servers.refresh(wake); });
  co_return base::ok();
}

}  // namespace

model::MarkRequest mark_request(const std::vector<MapPtr>& tables) {
  model::MarkRequest request;
  for (const auto& map : tables) request.tables.push_back({map->name, map->table, {}, timeline_of(*map)});
  return request;
}

bool is_transient(const base::Error& error) { return base::is_retryable(error.code); }

base::Status retry_transient(io::Loop& loop, base::Duration timeout, const std::function<base::Status()>& attempt) {
  const auto deadline = loop.refresh_now() + timeout;
  for (base::Backoff backoff(std::chrono::milliseconds(10), std::chrono::milliseconds(400));;) {
    auto status = attempt();
    if (status || !is_transient(status.error()) || loop.refresh_now() >= deadline) return status;
    const auto pause_ms = static_cast<uint64_t>(base::to_ms(backoff.next()));
    loop.run_for(std::chrono::milliseconds(pause_ms + loop.random().below(pause_ms)), [] { return false; });
  }
}

base::Result<model::ServerId> any_server(Client& client) {
  auto servers = client.servers().all();
  std::erase_if(servers, [](const auto& s) { return !s.live || s.active.role != coord::Role::partd; });
  if (servers.empty()) return base::fail(base::Code::unavailable, "no partition server is running");
  if (std::ranges::any_of(servers, suits_clients)) std::erase_if(servers, std::not_fn(suits_clients));
  return servers[client.loop().random().below(servers.size())].id;
}

base::Result<model::Mark> Marker::attempt(model::MarkRequest request) {
  const auto begun = client_.loop().refresh_now();
  if (failures_ > 0) (void)io::sync_wait(client_.loop(), kMapTimeout, refresh_for_mark(client_.servers()));
  const bool time_only = request.tables.empty();
  const base::Duration limit = 2 * model::mark_time_limit(lapse_ms_);
  std::optional<base::Result<model::Mark>> mark;
  io::Tasks running;
  running.run(send(std::move(request), begun), [&mark](base::Result<model::Mark> result) { mark = std::move(result); });
  (void)client_.loop().run_for(limit, [&mark] { return mark.has_value(); });
  if (mark) return std::move(*mark);
  // send() has not counted this failure, because it is still waiting.
  return conclude(io::no_answer_within(limit), begun, time_only);
}

io::Task<model::Mark> Marker::send(model::MarkRequest request, base::Instant begun) {
  for (auto& table : request.tables) table.timeline = table.timeline.value_or(model::Timeline{});
  request.lapse_ms = lapse_ms_;
  const auto now = client_.loop().now();
  request.waited_ms =
      static_cast<uint32_t>(std::min<int64_t>(base::to_ms(now - refused_since_.value_or(now)), UINT32_MAX));
  auto server = any_server(client_);
  // A reader that is waiting for its turn stays with the shared coordinator, but now and then tries another.
  if (request.snapshots && !request.tables.empty() && (failures_ == 0 || (refused_since_ && failures_ % 4 != 0)))
    if (const auto shared = snapshot_coordinator(client_, request.tables.front().name)) server = *shared;
  const auto bytes = co_await io::await_result<std::string_view>([&](const auto& done) {
    if (!server) return done(base::fail(server.error()));
    client_.call(*server, request.fence != 0 ? kRpc.fence : kRpc.mark, wire::encode(request),
                 model::mark_time_limit(lapse_ms_), done);
  });
  co_return conclude(bytes.and_then(wire::decode<model::Mark>), begun, request.tables.empty());
}

base::Result<model::Mark> Marker::conclude(base::Result<model::Mark> mark, base::Instant sent, bool time_only) {
  const auto since = refused_since_.value_or(sent);
  failures_ = mark ? 0 : failures_ + 1;
  // Only slow servers ask for a longer lapse, so it outlasts errors from the others, and ends with a quick mark.
  const auto tried_ms = lapse_ms_;
  if (!mark)
    lapse_ms_ = std::max({lapse_ms_, mark_lapse_ms(failures_), model::needed_lapse_ms(mark.error())});
  else if (base::to_ms(client_.loop().now() - sent) < model::kMarkLapseMinMs)
    lapse_ms_ = model::kMarkLapseMinMs;
  // A caller whose lapse was too short keeps its turn.
  const bool waits = !mark && (mark.error().code == base::Code::overloaded || lapse_ms_ > tried_ms);
  refused_since_ = waits ? std::optional(since) : std::nullopt;
  if (!mark && time_only && mark.error().code == base::Code::denied) return model::Mark{client_.loop().wall_ms()};
  if (mark || !is_transient(mark.error())) return mark;
  return base::fail(base::Code::unavailable, "cannot find a consistent instant: " + mark.error().text);
}

base::Result<model::Mark> Marker::take(const model::MarkRequest& request, base::Duration timeout) {
  model::Mark mark;
  TRY(retry_transient(client_.loop(), timeout, [&]() -> base::Status {
    TRY_ASSIGN(mark, attempt(request));
    return base::ok();
  }));
  return mark;
}

base::Result<model::Mark> Marker::fence(const std::vector<MapPtr>& tables, bool closed, base::Duration timeout) {
  if (tables.empty()) return model::Mark{};
  auto request = mark_request(tables);
  TRY_ASSIGN(auto mark, take(request, timeout));
  for (const auto& range : mark.ranges) request.fence = std::max(request.fence, range.fence);
  request.fence = model::next_fence(request.fence, closed, client_.loop().random().u64());
  TRY_ASSIGN(mark, take(request, timeout));
  for (const auto& range : mark.ranges)
    if (range.fence != request.fence)
      return base::fail(base::Code::conflict, "another process is fencing these tables; run only one mirror");
  return mark;
}

}  // namespace cantle::client
