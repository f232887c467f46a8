#include "cmd/partd/tombstones/logic/collection.h"

#include <algorithm>
#include <utility>

namespace cantle::proto::tombstones {

using model::Version;

namespace {

// A search reads every key of the replica, so it is rare and does not follow a restart at once.
constexpr int kSearchesPerGrace = 4, kFirstSearchDivisor = 48;

base::Duration retry_pause(const View& view) {
  return std::clamp<base::Duration>(view.grace / 1000, std::chrono::milliseconds(100), std::chrono::seconds(10));
}

base::WallMs cutoff_ms(const View& view) {
  return view.wall - std::min(view.wall, static_cast<uint64_t>(base::to_ms(view.grace)));
}

}  // namespace

Effects Collection::step(const View& view, const Input& input) {
  Effects out;
  if (const auto* asked = std::get_if<Asked>(&input)) {
    if (asked->target.ms() < cutoff_ms(view)) target_ = std::max(target_, asked->target);
  } else if (!std::holds_alternative<Tick>(input)) {
    unanswered_--;
    if (const auto* page = std::get_if<Scanned>(&input)) scanned(view, *page, out);
    const auto* synced = std::get_if<Synced>(&input);
    if (synced != nullptr) peers_.at(synced->peer) = synced->reply;
    if (std::holds_alternative<Failed>(input) || (synced != nullptr && !synced->reply.has_rows)) failed_ = true;
    if (unanswered_ == 0 && out.empty()) {
      if (std::exchange(failed_, false))
        retry_at_ = view.now + retry_pause(view);
      else if (scan_)
        page_done();
    }
  }
  if (unanswered_ == 0 && out.empty() && view.now >= retry_at_) {
    if (!scan_) quorum_ ? plan_quorum(view, out) : plan_push(view, out);
    if (!scan_ && quorum_ && out.empty()) plan_early(view);
    if (scan_) out.emplace_back(*scan_);
  }
  unanswered_ += out.size();
  return out;
}

void Collection::scanned(const View& view, const Scanned& page, Effects& out) {
  next_ = page.next;
  if (scan_->purpose == Scan::Purpose::verify && !page.rows.empty()) sync(page.rows, out);
  if (scan_->purpose != Scan::Purpose::find) return;
  searched_ = view.now;
  for (const auto& row : page.rows) found_ = std::max(found_, row.version);
}

void Collection::page_done() {
  scan_->from = next_;
  if (!next_.empty()) return;
  switch (scan_->purpose) {
    case Scan::Purpose::find:
      if (!found_.none() && found_ <= erased_)
        erased_ = {};  // a repair may have brought back tombstones that were erased
      target_ = std::max(target_, std::exchange(found_, {}));
      break;
    case Scan::Purpose::verify: verified_ = scan_->through; break;
    case Scan::Purpose::erase: erased_ = scan_->through; break;
  }
  scan_.reset();
}

void Collection::plan_push(const View& view, Effects& out) {
  Version all_verified = verified(view), all_stored = view.horizon;
  for (const auto& peer : peers_) {
    all_verified = std::min(all_verified, peer.verified);
    all_stored = std::min(all_stored, peer.horizon);
  }
  if (!in_round()) {
    if (search_due(view)) scan_ = {Scan::Purpose::find, {}, Version::make(cutoff_ms(view), 0, {}, {}), ""};
  } else if (all_verified > view.horizon) {
    out.emplace_back(StoreHorizon{all_verified});
  } else if (all_stored > erased_) {
    scan_ = {Scan::Purpose::erase, {}, all_stored, ""};
  } else if (target_ > view.floor) {
    out.emplace_back(StoreFloor{target_});
  } else if (target_ > verified(view)) {
    scan_ = {Scan::Purpose::verify, verified(view), target_, ""};
  } else if (view.now >= poll_at_) {
    poll_at_ = view.now + retry_pause(view);
    sync({}, out);
  }
}

void Collection::plan_quorum(const View& view, Effects& out) {
  if (!search_due(view) || (view.mark_ms > cutoff_ms(view) && view.mark_ms <= view.wall)) return;
  const bool expired = view.mark_ms != 0 && view.mark_ms <= view.wall;
  const auto through = model::quorum_version({UINT64_MAX}, std::min(view.mark, view.applied));
  if (expired && through > erased_) {
    scan_ = {Scan::Purpose::erase, {}, through, ""};
    return;
  }
  erased_ = {};
  out.emplace_back(StoreMark{view.applied, view.wall});
}

void Collection::plan_early(const View& view) {
  if (!view.early_grace) {
    early_at_.reset();
  } else if (!early_at_) {
    early_at_ = view.now + *view.early_grace;
    early_mark_ = view.applied;
  } else if (view.now >= *early_at_) {
    early_at_.reset();
    if (view.oldest_stamp && *view.oldest_stamp < early_mark_) {
      early_mark_ = *view.oldest_stamp;
      if (early_mark_ <= model::quorum_lsn(erased_)) return;  // another scan would find nothing
    }
    // Starting at the lowest key instead of "" saves a memtable flush; the index has everything up to the mark.
    const auto through = model::quorum_version({UINT64_MAX}, std::min(early_mark_, view.applied));
    scan_ = {Scan::Purpose::erase, {}, through, std::string(1, '\0'), true};
  }
}

void Collection::sync(const std::vector<model::RowVersion>& rows, Effects& out) const {
  for (size_t peer = 0; peer < peers_.size(); peer++) out.emplace_back(Sync{peer, target_, rows});
}

bool Collection::search_due(const View& view) const {
  return view.has_tombstones && view.now >= (searched_ ? *searched_ + view.grace / kSearchesPerGrace
                                                       : created_ + view.grace / kFirstSearchDivisor);
}

}  // namespace cantle::proto::tombstones
