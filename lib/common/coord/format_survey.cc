#include "lib/common/coord/format_survey.h"

#include <algorithm>
#include <memory>

#include "lib/common/base/log.h"
#include "lib/common/base/newer_format.h"

namespace cantle::coord {
namespace {

constexpr size_t kServersNamedMax = 50;

class SurveyReader : public std::enable_shared_from_this<SurveyReader> {
 public:
  SurveyReader(Session& session, Layout layout, Done<FormatSurvey> done)
      : session_(session), layout_(std::move(layout)), done_(std::move(done)) {}

  void start() {
    session_.sync(layout_.root(), step<base::Nothing>([this](const base::Status& synced) -> base::Status {
                    TRY(synced);
                    read_cluster();
                    read_servers(layout_.versions(), take_version);
                    read_servers(layout_.infos(), take_info);
                    return base::ok();
                  }));
  }

  // A session keeps its requests in order, so the reads need not wait for the sync.
  void start(DirectoryCache& versions, DirectoryCache& infos) {
    session_.sync(layout_.root(), step<base::Nothing>([](const base::Status& synced) { return synced; }));
    read_cluster();
    read_cached(versions, take_version);
    read_cached(infos, take_info);
  }

 private:
  using Take = void (*)(FormatSurvey::Server&, const Node&);

  // An unreadable znode counts as missing; zkctl fsck reports it.
  static void take_version(FormatSurvey::Server& server, const Node& node) {
    if (auto version = parse_version(node.value)) server.version = std::move(*version);
  }
  static void take_info(FormatSurvey::Server& server, const Node& node) {
    if (auto info = parse_info(node.value)) server.info = std::move(*info);
    server.info_version = node.stat.version;
  }

  // Wraps the handler of one request. The last handler to finish reports the result.
  template <class T>
  Done<T> step(std::function<base::Status(const base::Result<T>&)> handle) {
    pending_++;
    return [this, self = shared_from_this(), handle = std::move(handle)](const base::Result<T>& result) {
      if (status_) status_ = handle(result);
      if (--pending_ > 0) return;
      status_ ? done_(std::move(survey_)) : done_(base::fail(status_.error()));
    };
  }

  void read_cluster() {
    session_.get(layout_.format(), nullptr, step<Node>([this](const base::Result<Node>& node) -> base::Status {
                   TRY(node);
                   TRY_ASSIGN(survey_.cluster, parse_format(node->value));
                   survey_.cluster_version = node->stat.version;
                   return base::ok();
                 }));
  }

  void read_cached(DirectoryCache& cache, Take take) {
    cache.refresh(step<base::Nothing>([this, &cache, take](const base::Status& read) {
      for (const auto& [name, node] : cache.nodes()) take(survey_.servers[model::ServerId{name}], node);
      return read;
    }));
  }

  void read_servers(const std::string& directory, Take take) {
    const auto listed = [this, directory, take](const base::Result<Children>& children) -> base::Status {
      TRY(children);
      for (const auto& name : children->names) read_server(directory, name, take);
      return base::ok();
    };
    session_.children(directory, nullptr, step<Children>(listed));
  }

  void read_server(const std::string& directory, const std::string& name, Take take) {
    const auto got = [this, name, take](const base::Result<Node>& node) -> base::Status {
      if (!node && node.error().code == base::Code::not_found) return base::ok();
      TRY(node);
      take(survey_.servers[model::ServerId{name}], *node);
      return base::ok();
    };
    session_.get(directory + "/" + name, nullptr, step<Node>(got));
  }

  Session& session_;
  Layout layout_;
  Done<FormatSurvey> done_;
  FormatSurvey survey_;
  base::Status status_ = base::ok();
  size_t pending_ = 0;
};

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
  std::make_shared<SurveyReader>(session, layout, std::move(done))->start();
}

void read_format_survey(Session& session, const Layout& layout, DirectoryCache& versions, DirectoryCache& infos,
                        Done<FormatSurvey> done) {
  std::make_shared<SurveyReader>(session, layout, std::move(done))->start(versions, infos);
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
