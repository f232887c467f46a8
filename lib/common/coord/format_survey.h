// FormatSurvey: the format that the cluster uses, and the formats that its servers support.
//
// A running server publishes its formats in nodes/version/<id>. That znode is ephemeral, so the metadata servers copy
// it into /format: a server that was upgraded and then went down does not block a new feature.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "lib/common/coord/coord.h"
#include "lib/common/coord/directory_cache.h"
#include "lib/common/coord/layout.h"

namespace cantle::coord {

// Error::detail of a change that the format gate refused.
constexpr std::string_view kFormatRefused = "format";

struct FormatSurvey {
  struct Server {
    std::optional<NodeVersion> version;  // empty: not running
    std::optional<NodeInfo> info;
    int32_t info_version = 0;
  };
  Format cluster;
  int32_t cluster_version = 0;  // of the znode
  std::map<model::ServerId, Server> servers;
};

// Reads the survey after a sync. The session must outlive the read or drop it.
void read_format_survey(Session& session, const Layout& layout, Done<FormatSurvey> done);
// The same for polling, through caches of nodes/version and nodes/info. They must outlive the read or drop it.
void read_format_survey(Session& session, const Layout& layout, DirectoryCache& versions, DirectoryCache& infos,
                        Done<FormatSurvey> done);

// Succeeds if every server that is not marked dead supports `format`.
//   condition_failed   names the servers that do not
//   unavailable        a partd has just started and has not heard from its replpush; retry
base::Status check_format(const FormatSurvey& survey, uint32_t format);

// The same for the servers that are running, whether or not they are marked dead. It does not wait for a replpush's
// report, which needs a serving partd; partd refuses an outdated replpush.
base::Status check_running_servers(const FormatSurvey& survey, uint32_t format);

// The new content of /format, with the cluster format raised to `format` if it is lower.
Format updated_format(const FormatSurvey& survey, uint32_t format);

// Stores updated_format(), unless it changes nothing. unavailable: the write failed, or /format has changed; retry.
void write_format(Session& session, const Layout& layout, const FormatSurvey& survey, uint32_t format,
                  std::function<void(base::Status)> done);
// Raises the cluster format to `format` if it is lower. Fails as `check` does, even if the cluster has that format.
using FormatCheck = base::Status (*)(const FormatSurvey&, uint32_t format);
void raise_format(Session& session, const Layout& layout, uint32_t format, FormatCheck check,
                  std::function<void(base::Status)> done);

// For a starting server. identity: the cluster uses a format that this build does not support.
base::Status check_can_join(const Format& cluster);

}  // namespace cantle::coord
