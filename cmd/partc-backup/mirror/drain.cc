// The first step of a failover: it saves every write that the primary can still deliver, and stops further ones.
#include <algorithm>
#include <utility>

#include "cmd/partc-backup/mirror/coverage.h"
#include "cmd/partc-backup/mirror/steps.h"

namespace cantle::mirror {
namespace {

// Fails unless the flags accept the consequences of what has failed.
base::Status require_consent(const MirrorFlags& flags, const base::Status& fenced, const base::Status& copied) {
  if (!fenced && !flags.accept_unfenced)
    return base::fail(daemon::unsafe("cannot fence the primary (" + fenced.error().text +
                                         "); a failover would lose its last writes, and both clusters would accept "
                                         "writes until it is fenced",
                                     "--accept-loss --accept-unfenced"));
  if (!copied && !flags.accept_loss)
    return base::fail(daemon::unsafe(
        "cannot copy all writes of the primary (" + copied.error().text + "); a failover would lose them",
        "--accept-loss"));
  return base::ok();
}

}  // namespace

base::Status Steps::drain() {
  TRY_ASSIGN(auto* standby, site(directory_.state().standby()));
  TRY(standby->require_roles(directory_.state().tables, times_.timeout));
  // An operator who accepts a loss must not wait long for a primary that is gone.
  const auto timeout = times_.timeout;
  if (flags_.accept_unfenced) times_.timeout = std::min(timeout, kIsolateTimeout);
  if (flags_.accept_loss) give_up_at_ = tool_.loop().refresh_now() + timeout;
  auto status = drain_primary();
  follower_.reset();
  times_.timeout = timeout;
  return status;
}

base::Status Steps::drain_primary() {
  // An interrupted switchover is settled first, because the follower cannot continue from the middle of one.
  auto fenced = directory_.state().roles.phase == proto::mirror::Phase::following ? base::ok()
                                                                                  : perform(proto::mirror::Step::open);
  if (fenced) fenced = fenceable_tables().transform([](const auto&) { return base::Nothing{}; });
  TRY(require_consent(flags_, fenced, base::ok()));
  // A token that may not fence can still read.
  const bool readable = fenced || (fenced.error().code == base::Code::denied &&
                                   directory_.state().roles.phase == proto::mirror::Phase::following);
  auto copied = readable ? perform(proto::mirror::Step::catch_up) : fenced;
  TRY(require_consent(flags_, fenced, copied));
  give_up_at_.reset();
  if (fenced && standby_ && !coverage_of(standby_->last()).promotable.empty()) {
    fenced = fence_primary();
    fenced_ = fenced.has_value();
    if (fenced && follower_) copied = follower_->store_instant().and_then([&](auto) { return require_complete(); });
    TRY(require_consent(flags_, fenced, copied));
  }
  if (!copied)
    tool_.report(copied.error().code, "warning: cannot copy all writes of the primary: " + copied.error().text);
  drained_ = fenced_ && copied;
  return base::ok();
}

// The primary's tables that the standby has. Fails if a missing role or leader would leave a fence half done.
base::Result<std::vector<client::MapPtr>> Steps::fenceable_tables() {
  const auto& state = directory_.state();
  TRY_ASSIGN(auto* primary, site(state.primary()));
  TRY_ASSIGN(const auto last, directory_.segment(state.primary()));
  const auto names = last ? coverage_of(last->segment()).promotable : std::set<std::string>();
  TRY(primary->require_roles(names, times_.timeout));
  TRY_ASSIGN(auto maps, primary->find(names, times_.timeout));
  TRY(primary->mark(maps, times_.timeout));
  return maps;
}

base::Status Steps::fence_primary() {
  TRY_ASSIGN(const auto maps, fenceable_tables());
  // With this state, the next command opens the tables again if this one is killed.
  auto state = directory_.state();
  for (const auto& map : maps) state.tables.insert(map->name);
  state.roles = after(state.roles, proto::mirror::Step::announce);
  fencing_ = true;
  TRY(directory_.save(std::move(state)));
  TRY(sites_[directory_.state().primary()]->close(maps, times_.timeout));
  return base::ok();
}

}  // namespace cantle::mirror
