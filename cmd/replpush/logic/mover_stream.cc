#include "cmd/replpush/logic/mover_stream.h"

#include <algorithm>
#include <compare>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::mover {

using base::Code;
using base::Instant;
using model::FillRole;

MoverStream::MoverStream(Shared& shared, Target target, Instant now)
    : shared_(shared), target_(std::move(target)), grace_(now), position_(shared, target_, now) {
  ++shared_.counters.streams;
}

MoverStream::~MoverStream() = default;

// --- Stages ---

void MoverStream::advance(Instant now, Effects& out) {
  ++shared_.counters.advances;
  quota_.clear_queued();
  timer_.soon();
  if (shared_.paused || held_) return;
  track_log(now, out);
  if (target_.joined && position_.loaded() && position_.log() != nullptr && snapshots_.pending()) give_up();
  if (stuck() || waits_for_joined()) return;
  if (channel_.overdue(now))
    return fail(now, base::Error(Code::outcome_unknown, target_.server.name + " did not answer in time"), out);
  if (std::holds_alternative<Sending>(stage_)) return send_log(now, out);
  if (std::holds_alternative<Copying>(stage_)) return send_snapshot(now, out);
  if (now < retry_.due()) return;
  if (const auto* idle = std::get_if<Idle>(&stage_)) return leave_idle(idle->open, now, out);
  if (auto* loading = std::get_if<Loading>(&stage_); loading != nullptr && loading->ticket == 0) {
    loading->ticket = ++shared_.tickets;
    out.emplace_back(LoadMark{target_.id, loading->ticket, target_.marks});
  }
}

void MoverStream::track_log(Instant now, Effects& out) {
  if (const auto* l = position_.log()) {
    const auto change = position_.observe_end(l->end.lsn);
    if (std::is_lt(change)) reset();  // a different log, which may contain neither the position nor the goal
    if (std::is_neq(change)) grace_.log_grew(now);
    end_.observe_end(l->end.lsn, std::is_lt(change));
  }
  if (!snapshots_.owes_unlogged() && position_.follow_live()) grace_.progressed(now);
  if (now >= position_.record_due()) position_.record(now, out);
  grace_.observe(position_.loaded() && !position_.behind(), now);
}

bool MoverStream::has_work(Instant now) const {
  if (position_.log() == nullptr) return false;
  if (snapshots_.pending()) return true;
  return position_.behind() ? grace_.over(target_, now) : now >= end_.due(now);
}

void MoverStream::leave_idle(bool open, Instant now, Effects& out) {
  CHECK(log_sender_.empty() && snapshot_sender_.empty() && !quota_.reading());
  if (!has_work(now)) return retry_.clear_failures();
  if (!quota_.take_slot(snapshots_.pending() || snapshots_.owes_index())) return;
  if (position_.in_snapshot()) return begin(now, out);
  if (snapshots_.needed()) return open_snapshot(now, out);
  if (!open) return begin(now, out);
  stage_ = Sending{};
  send_log(now, out);
}

void MoverStream::open_snapshot(Instant now, Effects& out) {
  const uint64_t ticket = ++shared_.tickets;
  stage_ = OpeningSnapshot{ticket};
  channel_.extend_deadline(now);
  out.emplace_back(OpenSnapshot{target_.id, ticket, target_.source});
}

void MoverStream::begin(Instant now, Effects& out) {
  if (snapshots_.cancel_if_expired()) return open_snapshot(now, out);
  stage_ = Opening{channel_.send_begin(shared_.txnseq(target_.table, end_.txnseq()), now, out)};
}

void MoverStream::send_log(Instant now, Effects& out) {
  if (log_sender_.step(now, out)) {
    grace_.progressed(now);
    retry_.succeeded();
  }
  if (log_sender_.wants_read() && grace_.over(target_, now)) {
    if (log_sender_.empty() && snapshots_.needed()) {  // the journal was trimmed meanwhile
      reset();
      advance(now, out);
    } else if (log_sender_.read_more(now, out)) {
      grace_.take_over();
    }
  }
  log_sender_.exchange_reports(now, out);
  end_.send_if_due(now, out);
  if (!log_sender_.empty() || quota_.reading() || end_.in_flight() || position_.log() == nullptr) return;
  if (!position_.behind()) {
    grace_.enable(true);
    offers_.caught_up();
  } else if (grace_.over(target_, now)) {
    return;
  }
  position_.record(now, out);
  if (!stuck()) stage_ = Idle{.open = std::holds_alternative<Sending>(stage_)};
  quota_.release_slot();
}

void MoverStream::send_snapshot(Instant now, Effects& out) {
  for (auto progress = SnapshotSender::Progress::chunk; progress != SnapshotSender::Progress::complete;) {
    progress = snapshot_sender_.step(now, out);
    if (progress == SnapshotSender::Progress::none) return snapshot_sender_.read_more(out);
    grace_.progressed(now);
    retry_.succeeded();
  }
  snapshots_.complete(now, out);
  begin(now, out);
}

void MoverStream::tick(Instant now, Effects& out) {
  advance(now, out);
  const Instant due = next_due(now);
  if (due > now) timer_.set(due);
}

// When advance() has work without any input. Every input asks for the next tick again.
Instant MoverStream::next_due(Instant now) const {
  if (shared_.paused || held_ || stuck()) return kNever;
  if (!std::holds_alternative<Idle>(stage_) || channel_.in_flight()) return now;
  if (quota_.queued()) return kNever;
  if (now < retry_.due()) return retry_.due();
  if (!retry_.failure().empty() || has_work(now)) return now;
  if (position_.behind()) return target_.catching_up ? now : grace_.deadline();
  return std::min(end_.due(now), position_.record_due());
}

// --- Replies ---

void MoverStream::on(MarkLoaded in, Effects& out) {
  if (!has_ticket<Loading>(stage_, in.ticket)) return;
  position_.load(in, out);
  snapshots_.on(in);
  grace_.progressed(in.now);
  stage_ = Idle{};
  advance(in.now, out);
}

void MoverStream::on(const SnapshotOpened& in, Effects& out) {
  if (!has_ticket<OpeningSnapshot>(stage_, in.ticket)) return;
  if (const auto started = snapshots_.start(in, shared_.random, out); !started)
    return fail(in.now, started.error(), out);
  snapshot_sender_.forget_progress();
  ++shared_.counters.snapshots;
  begin(in.now, out);
}

void MoverStream::on(const Began& in, Effects& out) {
  if (!has_ticket<Opening>(stage_, in.ticket)) return;
  channel_.answered(in.now);
  if (!in.reply) return fail(in.now, in.reply.error(), out);
  if (in.reply->heal != 0 && target_.joined) return give_up();
  if (position_.begin_repair(in.reply->heal)) return repair(in.now, out);
  const bool new_snapshot = snapshots_.take_role(in.reply->role);
  if (snapshots_.role() == FillRole::wait) {
    reset();
    return retry_.postpone(in.now + kRoleRetry);
  }
  if (snapshots_.role() != FillRole::none) offers_.role_assigned();
  if (new_snapshot) {
    stage_ = Idle{};
    advance(in.now, out);
  } else if (!position_.in_snapshot()) {
    stage_ = Sending{};
    log_sender_.start();
    send_log(in.now, out);
  } else if (in.reply->filled_all) {
    snapshots_.complete(in.now, out);
    begin(in.now, out);
  } else {
    stage_ = Copying{};
    snapshot_sender_.start(snapshots_.role(), in.reply->filled_to);
    send_snapshot(in.now, out);
  }
}

void MoverStream::on(LogRead in, Effects& out) {
  const Instant now = in.now;
  const bool reread = log_sender_.end_reread(in.ticket);  // in any stage, because the next reread waits for it
  if (reread) {
    const auto until = log_sender_.reread_until(in.ticket);
    if (!until) return advance(now, out);
    if (in.end != ReadEnd::retired && (in.end != ReadEnd::batch || in.batch.through.lsn != *until))
      return fail(now, base::Error(Code::io_error, "reading the journal again: " + in.error), out);
  } else if (!std::holds_alternative<Sending>(stage_) || !quota_.end_read(in.ticket)) {
    return;
  }
  switch (in.end) {
    case ReadEnd::batch:
      if (snapshots_.note_damage(in.batch.gap, now)) {
        reset();
      } else if (reread) {
        log_sender_.add_reread(std::move(in), out);
      } else {
        log_sender_.add(std::move(in.batch), now, out);
        return send_log(now, out);
      }
      break;
    case ReadEnd::retired:
      reset();
      snapshots_.request();
      break;
    case ReadEnd::not_contained:  // the log was truncated, or the data directory was replaced
      out.emplace_back(stream_note(
          true, "position", target_,
          "LSN " + to_string(position_.lsn()) + " is not in the log; resuming from LSN " + to_string(in.restart.lsn)));
      reset();
      position_.ignore_live();
      position_.move_to(in.restart);
      position_.record(now, out);
      break;
    case ReadEnd::failed: return fail(now, base::Error(Code::io_error, "reading the journal: " + in.error), out);
  }
  advance(now, out);
}

void MoverStream::on(SnapshotRead in, Effects& out) {
  if (!std::holds_alternative<Copying>(stage_) || !quota_.end_read(in.ticket)) return;
  if (!in.chunk) return fail(in.now, std::move(in.chunk).error().wrap("reading the index"), out);
  snapshot_sender_.add(std::move(*in.chunk), in.now, out);
  send_snapshot(in.now, out);
}

void MoverStream::on(const Digested& in, Effects& out) {
  auto outcome = log_sender_.on(in, out);  // its poll for reports can outlast the Sending stage
  if (!outcome) outcome = snapshot_sender_.on(in);
  after_reply(outcome, in.now, out);
}

void MoverStream::on(const Confirmed& in, Effects& out) {
  const auto outcome = std::holds_alternative<Copying>(stage_) ? snapshot_sender_.on(in) : log_sender_.on(in);
  if (outcome && in.status) log_sender_.take_reports(in.delivered, in.now);
  after_reply(outcome, in.now, out);
}

void MoverStream::on(const EndTold& in, Effects& out) {
  const auto outcome = end_.on(in);
  if (outcome && in.status) retry_.succeeded();
  after_reply(outcome, in.now, out);
}

void MoverStream::after_reply(const ReplyOutcome& outcome, Instant now, Effects& out) {
  if (!outcome) return;
  if (!*outcome) return fail(now, outcome->error(), out);
  advance(now, out);
}

// --- Other inputs ---

void MoverStream::retarget(Target target, std::vector<model::SettledMark> settled, Instant now, Effects& out) {
  offers_.set_settled(std::move(settled));
  const auto restart = snapshots_.retarget(target);
  if (restart != SnapshotPolicy::Restart::nothing) reset();
  if (restart == SnapshotPolicy::Restart::transfer_and_end) end_.forget_ack();
  const bool changed = target.state != target_.state || target.since != target_.since ||
                       target.min_txnseq != target_.min_txnseq || target.interval != target_.interval;
  if (target.catching_up && !target_.catching_up) grace_.source_began_catching_up(now);
  target_ = std::move(target);
  if (changed) {
    end_.map_changed();
    retry_.retry_at(now);  // the old map may have caused the last failure
  }
  advance(now, out);
}

void MoverStream::on(const LiveSeen& in, Effects& out) {
  if (in.to.lsn <= position_.lsn()) return;
  position_.set_live(in.to);
  advance(in.now, out);
}

void MoverStream::join(bool through, Instant now, Effects& out) {
  position_.join();
  if (through) {
    position_.move_to(position_.log()->begins);
    position_.record(now, out);
  }
  advance(now, out);
}

void MoverStream::pause() {
  reset();
  position_.set_live({});
}

void MoverStream::peer_restarted(Instant now) {
  pause();  // requests in flight ended with the old process
  snapshot_sender_.forget_progress();
  offers_.lost_contact();
  position_.forget_repairs();  // the target may not know that a repair finished, and then asks again (S62)
  end_.forget_ack();           // the new process may be waiting for bulk.end
  retry_.reset_backoff();
  retry_.retry_at(now);
}

void MoverStream::hold(bool held) {
  if (held && !held_) reset();
  held_ = held;
  timer_.soon();
}

void MoverStream::wake() {
  retry_.reset_backoff();
  retry_.retry_at({});
  timer_.soon();
}

void MoverStream::requeue(Instant now, Effects& out) {
  if (!position_.loaded()) return;
  rewind();
  wake();
  position_.ignore_live();
  offers_.lost_contact();
  position_.record(now, out);
}

// --- Starting over ---

// The target may have lost records that it confirmed, so everything is offered again (S62).
void MoverStream::repair(Instant now, Effects& out) {
  rewind();
  // The goal dates from the last map change, and the target has confirmed later records since.
  ++shared_.measure;
  end_.renew_goal();
  out.emplace_back(Measure{shared_.measure, {target_.source}});
  position_.record(now, out);
  out.emplace_back(stream_note(true, "heal", target_, "the target may be missing records; comparing all keys"));
  advance(now, out);
}

void MoverStream::fail(Instant now, const base::Error& error, Effects& out) {
  reset();
  if (error.code == Code::unavailable) offers_.lost_contact();  // a target that is only slow has most live sends
  retry_.failed(shared_, target_, error, now, out);
}

// Returns to the start of the log.
void MoverStream::rewind() {
  reset();
  position_.join();
  position_.move_to({});
  snapshots_.rewind();
  grace_.enable(false);
  end_.forget_ack();
}

void MoverStream::give_up() {
  reset();
  stage_ = Stuck{};
}

// Returns to the position and forgets everything in flight.
void MoverStream::reset() {
  timer_.soon();
  log_sender_.reset();
  snapshot_sender_.reset();
  end_.reset();
  channel_.reset();
  quota_.reset();
  if (!position_.loaded())
    stage_ = Loading{};
  else if (!stuck())
    stage_ = Idle{};
}

// --- Status ---

bool MoverStream::waits_for_joined() const {
  if (!position_.loaded() || position_.known()) return false;
  const auto* l = position_.log();
  return l != nullptr && !l->joined.empty();
}

bool MoverStream::caught_up() const {
  return position_.loaded() && measured() && !stuck() && !waits_for_joined() && log_sender_.empty() &&
         !position_.in_snapshot() && !position_.behind() && position_.lsn() >= *end_.goal();
}

bool MoverStream::handed_over() const {
  return end_.acknowledged() && !target_.catching_up && !snapshots_.pending() && !snapshots_.owes_index();
}

std::string MoverStream::state() const {
  if (held_) return "held";
  if (shared_.paused) return "paused";
  if (std::holds_alternative<Loading>(stage_)) return "loading";
  if (std::holds_alternative<OpeningSnapshot>(stage_) || std::holds_alternative<Opening>(stage_)) return "opening";
  if (std::holds_alternative<Sending>(stage_)) return "sending";
  if (std::holds_alternative<Copying>(stage_)) return "copying";
  if (!retry_.failure().empty()) return "retrying";
  return quota_.queued() || snapshots_.role() == FillRole::wait ? "waiting" : "idle";
}

std::string MoverStream::why() const {
  if (held_) return "held by an operator";
  if (shared_.paused) return shared_.paused_why;
  if (!retry_.failure().empty()) return retry_.failure();
  if (quota_.queued()) return "queued: " + std::to_string(shared_.slots.active()) + " streams are sending data";
  if (snapshots_.role() == FillRole::wait) return "waiting for another server to finish its snapshot";
  if (std::holds_alternative<Sending>(stage_) || std::holds_alternative<Copying>(stage_)) {
    const bool has_data = !log_sender_.empty() || !snapshot_sender_.empty();
    if (auto delay = channel_.why(has_data); !delay.empty()) return delay;
    if (log_sender_.waits_for_origin()) return "waiting for another server to push its own writes";
    if (has_data) return "waiting for " + target_.server.name + " to confirm";
  }
  if (stuck()) return "waiting for a snapshot of the successor partition";
  if (waits_for_joined()) return "waiting for the logs of the predecessor partitions";
  if (!measured()) return "waiting for the end position of the log";
  return {};
}

}  // namespace cantle::proto::mover
