#include "lib/common/coord/format_survey.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/base/log.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/io/task.h"

namespace cantle::coord {
namespace {

constexpr size_t kServersNamedMax = 50;

using TakeServerNode = void (*)(FormatSurvey::Server&, const Node&);

// An unreadable znode counts as missing; zkctl fsck reports it.
void take_version(FormatSurvey::Server& server, const Node& node) {
  if (auto version = parse_version(node.value)) server.version = std::move(*version);
}
void take_info(FormatSurvey::Server& server, const Node& node) {
  if (auto info = parse_info(node.value)) server.info = std::move(*info);
  server.info_version = node.stat.version;
}

// Runs the reads in parallel, and fails with the first of them that failed.
io::Task<> read_in_parallel(std::vector<io::Task<>> reads) {
  CO_TRY_ASSIGN(const auto results, co_await io::when_all(std::move(reads)));
  for (const auto& result : results) CO_TRY(result);
  co_return base::ok();
}

// Each read fills in its part of the survey.
struct SurveyReader {
  io::Task<> sync() {
    co_return co_await io::await_result([&](auto done) { session.sync(layout.root(), done); });
  }

  io::Task<> read_cluster() {
    CO_TRY_ASSIGN(const auto node,
                  co_await io::await_result<Node>([&](auto done) { session.get(layout.format(), nullptr, done); }));
    CO_TRY_ASSIGN(survey.cluster, parse_format(node.value));
    survey.cluster_version = node.stat.version;
    co_return base::ok();
  }

  io::Task<> read_servers(std::string directory, DirectoryCache* cache, TakeServerNode take) {
    if (cache != nullptr) {
      CO_TRY(co_await io::await_result([&](auto done) { cache->refresh(done); }));
      for (const auto& [name, node] : cache->nodes()) take(survey.servers[model::ServerId{name}], node);
      co_return base::ok();
    }
    CO_TRY_ASSIGN(const auto children,
                  co_await io::await_result<Children>([&](auto done) { session.children(directory, nullptr, done); }));
    std::vector<io::Task<>> reads;
    for (const auto& name : children.names) reads.push_back(read_server(directory, name, take));
    co_return co_await read_in_parallel(std::move(reads));
  }

  io::Task<> read_server(std::string directory, std::string name, TakeServerNode take) {
    const auto path = directory + "/" + name;
    const auto node = co_await io::await_result<Node>([&](auto done) { session.get(path, nullptr, done); });
    if (!node && node.error().code != base::Code::not_found) co_return base::fail(node.error());
    if (node) take(survey.servers[model::ServerId{name}], *node);
    co_return base::ok();
  }

  Session& session;
  Layout layout;
  FormatSurvey survey{};
};

// The caches are both set or both null.
io::Task<FormatSurvey> read_survey(SurveyReader reader, DirectoryCache* versions, DirectoryCache* infos) {
  std::vector<io::Task<>> reads;
  if (versions == nullptr) CO_TRY(co_await reader.sync());
  // A session keeps its requests in order, so a poll need not wait for the sync.
  if (versions != nullptr) reads.push_back(reader.sync());
  reads.push_back(reader.read_cluster());
  reads.push_back(reader.read_servers(reader.layout.versions(), versions, take_version));
  reads.push_back(reader.read_servers(reader.layout.infos(), infos, take_info));
  CO_TRY(co_await read_in_parallel(std::move(reads)));
  co_return std::move(reader.survey);
}

uint32_t supported_format(const Format& cluster, const model::ServerId& id, const FormatSurvey::Server& server) {
  if (server.version) {
    const auto replpush = server.version->replpush_format_max.value_or(0);
    return replpush == 0 ? server.version->format_max : std::min(server.version->format_max, replpush);
  }
  const auto recorded = cluster.upgraded.find(id);
  return recorded != cluster.upgraded.end() ? recorded->second : cluster.format;
}

std::string describe_outdated(const model::ServerId& id, const FormatSurvey::Server& server, uint32_t format) {
  if (!server.version) return id.name + " (down)";
  return server.version->format_max < format ? id.name : id.name + " (its replpush)";
}

// Lists the servers that `counts` selects and that lack `format`. Empty if there are none.
std::string outdated_servers(const FormatSurvey& survey, uint32_t format, bool (*counts)(const FormatSurvey::Server&)) {
  std::string names;
  size_t outdated = 0;
  for (const auto& [id, server] : survey.servers)
    if (counts(server) && supported_format(survey.cluster, id, server) < format && ++outdated <= kServersNamedMax)
      names += (names.empty() ? "" : ", ") + describe_outdated(id, server, format);
  if (outdated > kServersNamedMax) names += " and " + std::to_string(outdated - kServersNamedMax) + " more";
  return names;
}

bool is_not_dead(const FormatSurvey::Server& server) { return !server.info || !server.info->dead; }
bool is_running(const FormatSurvey::Server& server) { return server.version.has_value(); }

base::Status refuse_format(std::string text) {
  base::Error error(base::Code::condition_failed, std::move(text));
  error.detail = kFormatRefused;
  return base::fail(std::move(error));
}

}  // namespace

void read_format_survey(Session& session, const Layout& layout, Done<FormatSurvey> done) {
  io::spawn(read_survey({session, layout}, nullptr, nullptr), std::move(done));
}

void read_format_survey(Session& session, const Layout& layout, DirectoryCache& versions, DirectoryCache& infos,
                        Done<FormatSurvey> done) {
  io::spawn(read_survey({session, layout}, &versions, &infos), std::move(done));
}

base::Status check_format(const FormatSurvey& survey, uint32_t format) {
  if (const auto names = outdated_servers(survey, format, is_not_dead); !names.empty())
    return refuse_format("this change needs cluster format " + std::to_string(format) + ", which is not supported by " +
                         names + "; upgrade and start these servers, or mark lost ones with zkctl node dead");
  if (survey.cluster.format >= format) return base::ok();
  for (const auto& [id, server] : survey.servers)
    if (is_not_dead(server) && server.version && server.version->replpush_format_max == 0U)
      return base::fail(base::Code::unavailable, "the replpush of " + id.name + " has not reported its format yet");
  return base::ok();
}

base::Status check_running_servers(const FormatSurvey& survey, uint32_t format) {
  const auto names = outdated_servers(survey, format, is_running);
  if (names.empty()) return base::ok();
  return refuse_format("this release needs cluster format " + std::to_string(format) + ", which is not supported by " +
                       names + "; stop these servers, and upgrade them before they start again. " +
                       "A server that has crashed counts as running until its session expires");
}

Format updated_format(const FormatSurvey& survey, uint32_t format) {
  Format next = survey.cluster;
  next.format = std::max(next.format, format);
  next.upgraded.clear();
  for (const auto& [id, server] : survey.servers)
    if (const auto supported = supported_format(survey.cluster, id, server); supported > next.format)
      next.upgraded[id] = supported;
  return next;
}

void write_format(Session& session, const Layout& layout, const FormatSurvey& survey, uint32_t format,
                  std::function<void(base::Status)> done) {
  const auto next = updated_format(survey, format);
  if (next == survey.cluster) return done(base::ok());
  session.set(layout.format(), format_text(next), survey.cluster_version,
              [from = survey.cluster.format, format, done = std::move(done)](const base::Result<Stat>& set) {
                if (!set)
                  return done(base::fail(base::Code::unavailable, "updating the cluster format: " + set.error().text));
                if (format > from)
                  base::log(base::Level::notice, "format-raised", {{"format", format}, {"from", from}});
                done(base::ok());
              });
}

void raise_format(Session& session, const Layout& layout, uint32_t format, FormatCheck check,
                  std::function<void(base::Status)> done) {
  read_format_survey(
      session, layout,
      [&session, layout, format, check, done = std::move(done)](const base::Result<FormatSurvey>& survey) {
        if (!survey) return done(base::fail(survey.error()));
        auto supported = check(*survey, format);
        if (!supported || survey->cluster.format >= format) return done(std::move(supported));
        write_format(session, layout, *survey, format, done);
      });
}

base::Status check_can_join(const Format& cluster) {
  if (cluster.format <= model::kFormatMax) return base::ok();
  return base::fail(base::newer_format("the cluster", cluster.format, model::kFormatMax));
}

}  // namespace cantle::coord
