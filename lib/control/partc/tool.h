// Tool: what partc's verbs stand on: a loop, the coordination service, the client; built when first needed.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/client/client.h"
#include "lib/common/daemon/app.h"
#include "lib/common/daemon/cli/escaped_keys.h"

namespace cantle::client {
class MdClient;
}
namespace cantle::coord {
class SyncSession;
}

namespace cantle::partc {

// A little longer than the request itself may take: its own deadline gives the better answer.
constexpr base::Duration kSlack = std::chrono::seconds(5);

// Flags that many verbs have.
struct CommonFlags {
  std::string table;
  std::string level;  // empty: the table's default
  std::string timeout = "10s";
  std::optional<std::string> point{};  // of the keys on the command line, in a spatial table
  std::optional<std::string> ttl{};
  bool show_ttl = false;
};

class Tool {
 public:
  explicit Tool(const daemon::GlobalFlags& flags);
  // For another cluster in the same process.
  Tool(const daemon::GlobalFlags& flags, io::Loop& loop);
  ~Tool();
  Tool(const Tool&) = delete;
  Tool& operator=(const Tool&) = delete;

  const daemon::GlobalFlags& flags() const { return flags_; }
  // As warn(), but a JSON object with the code under --json.
  void report(base::Code code, const std::string& text) const;
  io::Loop& loop();
  // Connects to the coordination service and learns the cluster; `retry` counts for the first call.
  base::Result<client::Client*> client(const client::RetryOptions& retry = {});
  // Several of them, each with connections of its own.
  base::Result<std::unique_ptr<client::Client>> another_client(const client::RetryOptions& retry);
  // The partition servers that ever arrived and were not declared dead, whether they live or not.
  base::Result<std::vector<model::ServerId>> partition_servers();
  base::Result<client::MapPtr> map(const std::string& table, base::Duration timeout);
  // Makes client() start from these partd addresses. A `cluster` name that is not empty must match theirs.
  base::Status use_endpoints(const std::vector<std::string>& endpoints, const std::string& cluster);
  // For subcommands that need more than endpoints can give.
  base::Status require_coordination(const std::string& subcommand);
  // Available once require_coordination() has succeeded or, without endpoints, client().
  coord::SyncSession& coordination();
  client::MdClient& metadata();
  const model::ClusterUuid& cluster_uuid() const;

  bool guards_redis_values = false;  // see lib/model/map/redis_guard.h; set it before the first client()
  bool hides_reserved = false;       // see lib/client/reserved_access.h; likewise

 private:
  struct Parts;
  base::Status connect();
  base::Status connect_endpoints();
  base::Status connect_coordination();
  const daemon::GlobalFlags& flags_;
  std::unique_ptr<Parts> parts_;
};

base::Result<model::Level> parse_level(const std::string& word);
// Reports a problem that does not end the command, as one printable line on stderr.
void warn(std::string_view text);
// Suggests --escaped, once per process, if some key argument has at least the look `least`.
void suggest_escaped(const Tool& tool, cli::KeyLook least = cli::KeyLook::escaped_text);
// "12.3 MB", "1.2 s": for people.
std::string size_text(double bytes);
std::string duration_text(base::Duration d);

}  // namespace cantle::partc
