#include "cmd/partd/health/published_versions.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "lib/control/coord/dir_marker.h"

namespace cantle::partd {
namespace {

struct VersionSurvey {
  coord::Session& session;
  const coord::Layout& layout;
  std::function<void(base::WallMs)> done;
  size_t pending = 1;
  base::WallMs newest = 0;

  void found(base::WallMs ms) {
    newest = std::max(newest, ms);
    if (--pending == 0) done(newest);
  }
};

void survey_server(const std::shared_ptr<VersionSurvey>& survey, const model::ServerId& server) {
  const auto marker_read = [survey](const base::Result<coord::Node>& node) {
    survey->found(node ? coord::parse_marker(node->value).value_or(coord::DirMarker{}).version_ms : 0);
  };
  const auto info_read = [survey, marker_read](const base::Result<coord::Node>& node) {
    const auto info = node ? coord::parse_info(node->value) : base::fail(node.error());
    if (!info || info->role != coord::Role::partd) return survey->found(0);
    survey->session.get(coord::marker_path(survey->layout, info->number), nullptr, marker_read);
  };
  survey->pending++;
  survey->session.get(survey->layout.info(server), nullptr, info_read);
}

}  // namespace

void read_published_version(coord::Session& session, const coord::Layout& layout,
                            std::function<void(base::WallMs)> done) {
  const auto survey = std::make_shared<VersionSurvey>(VersionSurvey{session, layout, std::move(done)});
  session.children(layout.infos(), nullptr, [survey](const base::Result<coord::Children>& all) {
    if (all)
      for (const auto& name : all->names) survey_server(survey, {name});
    survey->found(0);
  });
}

}  // namespace cantle::partd
