#include "cmd/mdserver/profile_copy.h"

#include "cmd/mdserver/meta/hint.h"
#include "lib/base/log.h"
#include "lib/daemon/profile/stored.h"

namespace cantle::mdserver {
namespace {
constexpr base::Duration kProfilePoll = std::chrono::seconds(10);  // after a lost watch or a failed write
constexpr size_t kProfileBytesMax = 4096;
}  // namespace

ProfileCopy::ProfileCopy(coord::Session& session, const coord::Layout& layout, coord::Timers& timers, store::Disk& disk,
                         std::function<void(uint32_t)> on_change)
    : session_(session), path_(layout.root()), timers_(timers), disk_(disk), on_change_(std::move(on_change)) {
  poll();
}

void ProfileCopy::poll() {
  read();
  timers_.after(kProfilePoll, lifetime_.guard([this] { poll(); }));
}

void ProfileCopy::read() {
  session_.get(path_, meta::hint_watch(watching_, lifetime_, [this] { read(); }),
               lifetime_.guard([this](const base::Result<coord::Node>& node) {
                 if (node)
                   follow(node->value);
                 else
                   watching_ = false;
               }));
}

void ProfileCopy::follow(const std::string& value) {
  const auto number = daemon::parse_stored_profile(value);
  const bool changed = std::exchange(value_, value) != value;
  auto status = number.and_then(daemon::check_profile_known);
  if (changed && status) on_change_(*number);
  if (number && (changed || !saved_)) {
    const auto saved = save(daemon::stored_profile_text(*number));
    saved_ = saved.has_value();
    if (!saved) status = saved;
  }
  if (changed && !status) base::log(base::Level::warn, "profile-problem", {{"error", status.error().text}});
}

base::Status ProfileCopy::save(const std::string& text) {
  const auto before = disk_.read_whole(daemon::kProfileFile, kProfileBytesMax);
  if (before ? *before == text : text.empty() && before.error().code == base::Code::not_found) return base::ok();
  return disk_.write_whole(daemon::kProfileFile, text);
}

}  // namespace cantle::mdserver
