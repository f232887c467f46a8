#include "cmd/mdserver/meta/format_gate.h"

#include "cmd/mdserver/meta/hint.h"
#include "lib/common/base/log.h"

namespace cantle::meta {
namespace {
constexpr base::Duration kFormatPoll = std::chrono::seconds(5);
}

FormatGate::FormatGate(coord::Session& session, coord::Layout layout, coord::Timers& timers)
    : session_(session), layout_(std::move(layout)), timers_(timers) {}

void FormatGate::start(std::function<void(const coord::Format&)> on_format) {
  on_format_ = std::move(on_format);
  poll();
}

void FormatGate::require(uint32_t format, Done done) {
  coord::raise_format(session_, layout_, format, coord::check_format, lifetime_.guard(std::move(done)));
}

void FormatGate::poll() {
  refresh();
  timers_.after(kFormatPoll, lifetime_.guard([this] { poll(); }));
}

void FormatGate::refresh() {
  read_again_ = std::exchange(reading_, true);
  if (read_again_) return;
  if (auto watch = hint_watch(format_armed_, lifetime_, [this] { refresh(); }))
    session_.get(layout_.format(), std::move(watch), lifetime_.guard([this](const base::Result<coord::Node>& node) {
      if (!node) format_armed_ = false;
    }));
  const auto surveyed = lifetime_.guard([this](const base::Result<coord::FormatSurvey>& survey) {
    reading_ = false;
    if (survey) {
      on_format_(survey->cluster);
      coord::write_format(session_, layout_, *survey, survey->cluster.format, [](const base::Status&) {});
      fence_outdated(*survey);
    }
    if (read_again_) refresh();
  });
  coord::read_format_survey(session_, layout_, versions_, infos_, surveyed);
}

void FormatGate::fence_outdated(const coord::FormatSurvey& survey) {
  const auto logged = std::exchange(outdated_, {});
  for (const auto& [id, server] : survey.servers) {
    if (!server.version || server.version->format_max >= survey.cluster.format) continue;
    outdated_.insert(id);
    if (!logged.contains(id))
      base::log(base::Level::error, "server-outdated",
                {{"server", id.name}, {"supports", server.version->format_max}, {"cluster", survey.cluster.format}});
    if (!server.info || server.info->role != coord::Role::partd || server.info->drain || server.info->dead) continue;
    auto info = *server.info;
    info.drain = true;
    // The next poll repeats a failed write.
    session_.set(layout_.info(id), coord::info_text(info), server.info_version, [](const auto&) {});
  }
}

}  // namespace cantle::meta
