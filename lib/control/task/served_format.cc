#include "lib/control/task/served_format.h"

#include "lib/common/base/log.h"
#include "lib/common/coord/format_survey.h"
#include "lib/control/task/task_session.h"

namespace cantle::coord {
namespace {

constexpr base::Duration kServedFormatRetry = std::chrono::milliseconds(250);

base::Result<Format> check_cluster(const base::Result<Node>& node, const ClusterToJoin& cluster) {
  const auto where = cluster.name + " at " + cluster.url;
  if (!node)
    return base::fail(
        base::Code::identity,
        "no cluster " + where + "; create it with zkctl init, or use zkctl rebuild if its coordination data was lost");
  auto format = parse_format(node->value);
  if (!format) return base::fail(base::Code::identity, format.error().text);
  TRY(check_can_join(*format));
  if (cluster.uuid && *cluster.uuid != format->cluster)
    return base::fail(base::Code::identity, "the data directory " + cluster.data_dir + " belongs to cluster " +
                                                to_string(*cluster.uuid) + ", but " + where + " is " +
                                                to_string(format->cluster) +
                                                "; if the coordination data was lost, use zkctl rebuild");
  return format;
}

}  // namespace

io::Task<Format> await_served_format(Session& session, Timers& timers, ClusterToJoin cluster, std::string& waiting) {
  const Layout layout(cluster.name);
  for (;;) {
    if (const auto node = co_await TaskSession(session).get(layout.format());
        node || node.error().code == base::Code::not_found) {
      auto format = check_cluster(node, cluster);
      if (!format || format->format >= model::kFormatServed) {
        waiting.clear();
        co_return format;
      }
      const auto raised = co_await io::await_result(
          [&](auto done) { raise_format(session, layout, model::kFormatServed, check_running_servers, done); });
      if (raised) continue;
      // Other errors are usually a race with another starting server.
      const auto level = raised.error().detail == kFormatRefused ? base::Level::error : base::Level::notice;
      if (waiting != raised.error().text) base::log(level, "format-too-old", {{"waits", raised.error().text}});
      waiting = raised.error().text;
    }
    co_await io::sleep(timers, kServedFormatRetry);
  }
}

}  // namespace cantle::coord
