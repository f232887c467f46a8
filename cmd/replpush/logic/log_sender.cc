#include "cmd/replpush/logic/log_sender.h"

#include <algorithm>
#include <memory>
#include <numeric>
#include <string>
#include <utility>

#include "lib/common/base/backoff.h"
#include "lib/common/base/check.h"
#include "lib/common/model/record.h"

namespace cantle::proto::mover {

using base::Instant;

namespace {
size_t buffered_size(const Foreign& f) { return f.record.size() + f.entry.key.size() + sizeof(Foreign); }
}  // namespace

bool LogSender::step(Instant now, Effects& out) {
  CHECK(!position_.in_snapshot());
  for (auto& item : items_) {
    if (const auto* deferred = std::get_if<Deferred>(&item.stage); deferred != nullptr && now >= deferred->until)
      offer(item, now, out);
    else
      send_if_due(item, now, out);
  }
  const bool moved = pop_confirmed();
  if (moved) position_.record_progress(now, out);
  reread(now, out);
  if (read_to_.lsn < position_.lsn()) start();  // live sends were faster
  if (empty()) channel_.reset_backoff();
  return moved;
}

bool LogSender::pop_confirmed() {
  const auto before = position_.lsn();
  for (; !empty(); items_.pop_front()) {
    const Item& item = items_.front();
    const bool done = std::holds_alternative<Done>(item.stage) && item.awaited.empty();
    const bool live = item.through && item.through->lsn <= position_.lsn();
    if (!done && !live) break;
    const auto* block = std::get_if<OutgoingBlock>(&item.stage);
    if (std::holds_alternative<Offered>(item.stage) || (block != nullptr && block->ticket != 0)) channel_.abandon();
    if (item.through && !live) position_.move_to(*item.through);
    quota_.finish_batch(item.bytes);
  }
  return position_.lsn() != before;
}

void LogSender::reset() {
  items_.clear();
  poll_ticket_ = reread_ticket_ = 0;
  own_ = {};
  offers_.forget_reports();
}

// --- Reading ---

bool LogSender::wants_read() const {
  const auto* l = position_.log();
  return !quota_.reading() && l != nullptr && (read_to_.lsn < l->end.lsn || (empty() && position_.behind()));
}

bool LogSender::read_more(Instant now, Effects& out) {
  if (items_.size() >= kItemsMax || quota_.full() || channel_.overloaded()) return false;
  if (!empty() && channel_.throttled(now)) return false;
  if (channel_.in_flight() && quota_.bytes() >= channel_.window()) return false;
  const size_t bytes = channel_.read_size(std::min(kReadBytes, channel_.window()));
  const uint64_t ticket = quota_.begin_read(bytes, kMoverBytesMax);
  if (ticket == 0) return false;
  read_offers_own_ = offers_.offers_own();
  out.emplace_back(ReadLog{.stream = target_.id,
                           .ticket = ticket,
                           .partition = target_.source,
                           .after = read_to_,
                           .interval = target_.interval,
                           .bytes = bytes,
                           .offer_own = read_offers_own_,
                           .await = offers_.origins_to_await(),
                           .incarnation = shared_.incarnation,
                           .until = {}});
  return true;
}

void LogSender::add(LogBatch batch, Instant now, Effects& out) {
  position_.verify();  // the read continued from it
  if (batch.through.lsn <= read_to_.lsn) return;
  const auto from = std::exchange(read_to_, batch.through);
  own_.add(batch, read_offers_own_);
  shared_.counters.settled +=
      std::erase_if(batch.foreign, [&](const Foreign& f) { return offers_.settled(f.entry.version); });
  if (batch.own.count > 0) {
    Item& item = items_.emplace_back();
    item.own_oldest = batch.own_oldest;
    item.bytes = batch.own.bytes->size();
    item.stage = OutgoingBlock{std::move(batch.own)};
    quota_.add(item.bytes);
    send_if_due(item, now, out);
  } else if (batch.foreign.empty()) {
    items_.emplace_back();
  }
  insert_foreign(std::move(batch.foreign), items_.end(), now, out);
  if (!awaits()) reports_changed_at_ = now;
  Item& last = items_.back();
  last.from = from;
  last.through = batch.through;
  last.awaited = std::move(batch.awaited);
  drop_delivered(last);
}

void LogSender::insert_foreign(std::vector<Foreign> foreign, std::deque<Item>::iterator before, Instant now,
                               Effects& out) {
  for (auto f = foreign.begin(); f != foreign.end();) {
    before = items_.emplace(before);
    Item& item = *before++;
    for (size_t payload = 0; f != foreign.end() && item.foreign.size() < model::kDigestEntriesMax; ++f) {
      if (payload > 0 && payload + f->record.size() > model::kBlockMax) break;
      payload += f->record.size();
      item.bytes += buffered_size(*f);
      item.foreign.push_back(std::move(*f));
    }
    quota_.add(item.bytes);
    offer(item, now, out);
  }
}

// --- Offering and sending ---

void LogSender::offer(Item& item, Instant now, Effects& out) {
  if (offers_.try_direct(item.foreign, item.bytes)) {
    std::vector<uint32_t> all(item.foreign.size());
    std::iota(all.begin(), all.end(), 0U);
    return send_lacking(item, all, now, out);
  }
  std::vector<model::DigestEntry> entries;
  entries.reserve(item.foreign.size());
  for (const auto& f : item.foreign) entries.push_back(f.entry);
  item.stage = Offered{channel_.send_digest(std::move(entries), report(), now, out)};
}

ReplyOutcome LogSender::on(const Digested& in, Effects& out) {
  // A reply from before a reset may describe a target that has since lost its data.
  const bool polled = poll_ticket_ != 0 && in.ticket == poll_ticket_;
  const auto offered = [&](const Item& item) { return has_ticket<Offered>(item.stage, in.ticket); };
  if (in.reply && (polled || std::ranges::any_of(items_, offered))) take_reports(in.reply->delivered, in.now);
  if (polled) {
    poll_ticket_ = 0;
    channel_.answered(in.now);
    return base::ok();  // a lasting error will also fail the next offer
  }
  for (auto& item : items_)
    if (offered(item)) return offer_answered(item, in, out);
  return std::nullopt;
}

base::Status LogSender::offer_answered(Item& item, const Digested& in, Effects& out) {
  channel_.answered(in.now);
  if (!in.reply) {
    const auto retry_at = channel_.back_off(in.reply.error(), in.now);
    if (!retry_at) return base::fail(in.reply.error());
    item.stage = Deferred{*retry_at, false};
    return base::ok();
  }
  channel_.clear_overload();
  const auto& lacking = in.reply->lacking;
  for (const uint32_t i : lacking)
    if (i >= item.foreign.size())
      return base::fail(base::Code::malformed, "digest reply refers to nonexistent entry " + std::to_string(i));
  offers_.offer_answered(item.foreign.size(), lacking.size());
  item.stalls = item.lacked != 0 && lacking.size() >= item.lacked ? item.stalls + 1 : 0;
  item.lacked = lacking.size();
  const auto expected = [&](uint32_t i) { return offers_.origin_pushes(item.foreign[i].entry.version); };
  if (lacking.empty()) {
    item.stage = Done{};
    item.foreign.clear();
    release(item, item.bytes);
  } else if (item.stalls < kDeferStalls && std::ranges::any_of(lacking, expected)) {
    const auto delay = base::Backoff(kDeferFirst, kDeferMost).after(static_cast<uint64_t>(item.stalls));
    item.stage = Deferred{in.now + delay, true};
  } else {
    send_lacking(item, lacking, in.now, out);
  }
  return base::ok();
}

void LogSender::send_lacking(Item& item, const std::vector<uint32_t>& indexes, Instant now, Effects& out) {
  std::string records;
  size_t bytes = 0;
  for (uint32_t i : indexes) bytes += item.foreign[i].record.size();
  records.reserve(bytes);
  for (uint32_t i : indexes) records += item.foreign[i].record;
  shared_.counters.lacked += indexes.size();
  item.stage =
      OutgoingBlock{{std::make_shared<const std::string>(std::move(records)), static_cast<uint32_t>(indexes.size())}};
  item.foreign.clear();
  release(item, item.bytes - std::min(item.bytes, bytes));
  send_if_due(item, now, out);
}

void LogSender::send_if_due(Item& item, Instant now, Effects& out) {
  auto* block = std::get_if<OutgoingBlock>(&item.stage);
  if (block == nullptr || !channel_.may_send(*block, now)) return;
  model::BulkBlock m;
  m.delivered = report();
  channel_.send(*block, std::move(m), now, out);
}

ReplyOutcome LogSender::on(const Confirmed& in) {
  for (auto& item : items_) {
    if (!has_ticket<OutgoingBlock>(item.stage, in.ticket)) continue;
    auto status = channel_.on(in, std::get<OutgoingBlock>(item.stage));
    if (in.status) {
      release(item, item.bytes);
      item.stage = Done{};
    }
    return status;
  }
  return std::nullopt;
}

// Bytes are released before the item leaves the window, because earlier items may need the space for a reread.
void LogSender::release(Item& item, size_t bytes) {
  CHECK(bytes <= item.bytes);
  item.bytes -= bytes;
  quota_.release(bytes);
}

// --- Awaited records ---

bool LogSender::awaits() const {
  return std::ranges::any_of(items_, [](const Item& item) { return !item.awaited.empty(); });
}

bool LogSender::waits_for_origin() const {
  return std::ranges::any_of(items_, [](const Item& item) {
    const auto* deferred = std::get_if<Deferred>(&item.stage);
    return !item.awaited.empty() || (deferred != nullptr && deferred->for_origin);
  });
}

void LogSender::reread(Instant now, Effects& out) {
  if (reread_ticket_ != 0 || quota_.reading() || quota_.full() || shared_.bytes + kReadBytes > kMoverBytesMax) return;
  const auto item = std::ranges::find_if(items_, [](const Item& i) { return !i.awaited.empty(); });
  if (item == items_.end()) return;
  const auto finished = [&](const Awaited& a) { return offers_.origin_finished(a.newest); };
  if (now - reports_changed_at_ < kAwaitMost && !std::ranges::all_of(item->awaited, finished)) return;
  reread_ticket_ = item->reread_ticket = ++shared_.tickets;
  out.emplace_back(ReadLog{.stream = target_.id,
                           .ticket = reread_ticket_,
                           .partition = target_.source,
                           .after = item->from,
                           .interval = target_.interval,
                           .bytes = kReadBytes,
                           .offer_own = false,
                           .await = {},
                           .incarnation = shared_.incarnation,
                           .until = item->through->lsn});
}

bool LogSender::end_reread(uint64_t ticket) {
  if (ticket == 0 || ticket != reread_ticket_) return false;
  reread_ticket_ = 0;
  return true;
}

std::optional<model::Lsn> LogSender::reread_until(uint64_t ticket) const {
  const auto item = std::ranges::find(items_, ticket, &Item::reread_ticket);
  if (item == items_.end()) return std::nullopt;
  return item->through->lsn;
}

void LogSender::add_reread(LogRead in, Effects& out) {
  const auto item = std::ranges::find(items_, in.ticket, &Item::reread_ticket);
  CHECK(item != items_.end());
  std::erase_if(in.batch.foreign, [&](const Foreign& f) {
    const auto& v = f.entry.version;
    const bool awaited = std::ranges::any_of(item->awaited, [&](const Awaited& a) {
      return v.server() == a.newest.server() && v.incarnation() == a.newest.incarnation();
    });
    return !awaited || offers_.settled(v) || offers_.delivered(v, v);
  });
  item->awaited.clear();
  insert_foreign(std::move(in.batch.foreign), item, in.now, out);
}

// --- Delivery reports ---

// Reports travel with blocks and digests. With none in flight, an empty digest polls for the other origins' reports,
// or carries a new one from this server.
void LogSender::exchange_reports(Instant now, Effects& out) {
  if (channel_.in_flight() || channel_.overloaded()) return;
  const bool polling = awaits();
  if (polling) shared_.hurry_until = now + kGrace;
  const auto own = target_.others.empty() ? std::nullopt : report();
  const bool changed = own && own != channel_.last_report();
  if (!changed && (!polling || now - polled_at_ < kAskAgain)) return;
  polled_at_ = now;
  poll_ticket_ = channel_.send_digest({}, own, now, out);
}

void LogSender::take_reports(const std::vector<model::Delivered>& reports, Instant now) {
  if (!offers_.take_reports(reports)) return;
  reports_changed_at_ = now;
  for (auto& item : items_) drop_delivered(item);
}

void LogSender::drop_delivered(Item& item) {
  std::erase_if(item.awaited, [&](const Awaited& a) {
    if (!offers_.delivered(a.oldest, a.newest) && !offers_.settled(a.newest)) return false;
    shared_.counters.settled += a.count;
    return true;
  });
  if (!std::holds_alternative<Deferred>(item.stage)) return;
  std::erase_if(item.foreign, [&](const Foreign& f) {
    if (!offers_.delivered(f.entry.version, f.entry.version)) return false;
    release(item, buffered_size(f));
    return true;
  });
  if (item.foreign.empty()) item.stage = Done{};
}

// The range of versions within which the target has all of this server's own records.
std::optional<model::Delivered> LogSender::report() const {
  auto d = own_.range();
  if (!d || !target_.whole) return std::nullopt;
  const auto* l = position_.log();
  d->all = l != nullptr && read_to_.lsn >= l->end.lsn;
  for (const auto& item : items_) {
    if (std::holds_alternative<Done>(item.stage) || item.own_oldest.none()) continue;
    d->before = std::min(d->before, item.own_oldest);
    d->all = false;
  }
  if (d->before <= d->from && !d->all) return std::nullopt;
  d->before = std::max(d->before, d->from);
  return d;
}

void OwnVersions::add(const LogBatch& batch, bool own_offered) {
  if (batch.gap.value != 0 || own_offered) {
    from_ = last_oldest_ = before_oldest_ = {};
    after_gap_ = true;
  }
  if (batch.own_oldest.none()) return;
  if (from_.none() && (!after_gap_ || !before_oldest_.none())) from_ = batch.own_oldest;
  before_oldest_ = batch.before_oldest.none() ? last_oldest_ : batch.before_oldest;
  last_oldest_ = batch.last_oldest;
}

std::optional<model::Delivered> OwnVersions::range() const {
  if (from_.none() || before_oldest_.none()) return std::nullopt;
  return model::Delivered{from_, std::min(last_oldest_, before_oldest_), false};
}

}  // namespace cantle::proto::mover
