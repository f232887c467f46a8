#include "cmd/partd/push/logic/recovery.h"

#include <algorithm>

#include "cmd/partd/push/logic/push_track.h"
#include "lib/common/base/check.h"

namespace cantle::proto::push {

void Recovery::begin_repair(uint64_t id) {
  if (id > repair_id()) repair_ = Repairing{id};
}

void Recovery::inherit(const Recovery& predecessor) {
  // All replicas of a table begin their catch-up together, so two predecessors have the same deadline.
  if (const auto* stage = std::get_if<CatchingUp>(&predecessor.catch_up_)) catch_up_ = CatchingUp{stage->deadline};
  begin_repair(predecessor.repair_id());
  unverified_ = unverified_ || (predecessor.unverified_ && !predecessor.caught_up());
}

void Recovery::log_end_reported(const AssignmentId& source, model::Lsn end) {
  if (auto* stage = std::get_if<CatchingUp>(&catch_up_)) stage->goals.emplace(source, end);  // keeps the first answer
}

void Recovery::stream_ended(const model::BulkEnd& message, bool source_backfilling) {
  const auto& source = message.envelope.from_assignment;
  CHECK(!needs_repair_from(source));
  if (source_backfilling)
    partial_ends_.insert(source);
  else if (auto& end = ends_[source]; message.through.lsn > end.lsn || end.epoch < message.through.epoch)
    end = message.through;
}

Recovery::Progress Recovery::check_catch_up(const Sources& sources, bool emptied, base::Instant now) {
  CHECK(!caught_up());
  auto& stage = std::get<CatchingUp>(catch_up_);
  Progress progress;
  bool may_time_out = true;
  const bool ask = now >= stage.next_ask;
  const auto wait_for = [&](const ServerId& server) {
    progress.missing += (progress.missing.empty() ? "" : ", ") + server.name;
  };
  for (const auto& a : sources.partition.assignments) {
    if (a.server == sources.self || !model::answers_reads(a.state) || !sources.reach.may_be_running(a.server)) continue;
    if (needs_repair_from(a.id)) {
      may_time_out = false;
    } else if (const auto goal = stage.goals.find(a.id); goal != stage.goals.end()) {
      const auto end = ends_.find(a.id);
      if (goal->second.value == 0 || (end != ends_.end() && end->second.lsn >= goal->second)) continue;
    } else if (ask) {
      progress.ask.emplace_back(sources.partition.id, &a);
    }
    wait_for(a.server);
  }
  for (const auto& ancestor : awaited_ancestors(sources)) {
    may_time_out = false;
    wait_for(ancestor.second->server);
    if (ask) progress.ask.push_back(ancestor);
  }
  if (ask) stage.next_ask = now + kAskEvery;
  if (emptied && damaged() && !refilled(sources)) return progress;
  if (awaits_verification(sources)) return progress;
  const bool complete = progress.missing.empty() && sources.reach.registrations_known();
  if (!complete && (now < stage.deadline || !may_time_out)) return progress;
  progress.outcome = complete ? Progress::Outcome::caught_up : Progress::Outcome::timed_out;
  catch_up_ = CaughtUp{};
  return progress;
}

// An emptied replica waits for replicas that are down too, because the live ones may have been emptied as well.
// Once another replica has refilled it, it stops waiting for one that is being replaced as dead: the replacement
// needs this replica as a source. That can lose writes, so an operator must have marked the server dead. After a
// mere timeout, the replacement finishes only if it has enough other sources.
bool Recovery::refilled(const Sources& sources) const {
  bool any = false;
  for (const auto& a : sources.partition.assignments) {
    if (!model::answers_reads(a.state)) continue;
    const auto dead = [&](const model::Move& move) { return move.from == a.id && move.from_dead; };
    if (!needs_repair_from(a.id))
      any = true;
    else if (a.server != sources.self &&
             !(sources.reach.written_off(a.server) && std::ranges::any_of(sources.partition.moves, dead)))
      return false;
  }
  return any;
}

// The first stream from a serving peer discards the deleted records (tombstones/logic/opening.h). If all peers are
// marked dead, this is the last copy and is served as it is.
bool Recovery::awaits_verification(const Sources& sources) const {
  if (!unverified_) return false;
  bool peer_may_return = false;
  for (const auto& a : sources.partition.assignments) {
    if (a.server == sources.self || !model::answers_reads(a.state)) continue;
    if (!needs_repair_from(a.id)) return false;
    const auto dead = [&](const model::Move& move) { return move.from == a.id && move.from_dead; };
    if (!sources.reach.written_off(a.server) && std::ranges::none_of(sources.partition.moves, dead))
      peer_may_return = true;
  }
  return peer_may_return;
}

// After a split, a replica of the parent may hold the only other copy of a record that a damaged child has lost. The
// child waits until each live one has offered all its records, or has been dropped.
std::vector<Recovery::Source> Recovery::awaited_ancestors(const Sources& sources) const {
  std::vector<Source> awaited;
  if (!damaged() || caught_up()) return awaited;
  const auto& p = sources.partition;
  for (const auto* e = model::find_parent(sources.map, p.id); e != nullptr; e = model::find_parent(sources.map, e->id))
    for (const auto& a : e->parent_assignments)
      if (model::find_assignment(p, a.server) == nullptr && needs_repair_from(a.id) &&
          sources.reach.may_be_running(a.server))
        awaited.emplace_back(e->id, &a);
  return awaited;
}

void Recovery::repaired_from(const AssignmentId& source) {
  if (auto* stage = std::get_if<Repairing>(&repair_)) stage->done.insert(source);
}

// The damage is skipped permanently afterwards, so this also waits for replicas that are down.
bool Recovery::try_finish_repair(const Sources& sources) {
  if (!damaged()) return false;
  for (const auto& a : sources.partition.assignments)
    if (a.server != sources.self && model::answers_reads(a.state) && needs_repair_from(a.id)) return false;
  if (!awaited_ancestors(sources).empty()) return false;
  repair_ = Intact{};
  return true;
}

model::FillRole Recovery::fill_role(const model::BulkBegin& message, uint64_t ingested) const {
  if (!ends_.empty()) return model::FillRole::compare;
  if (claim_.holder() != message.envelope.from) return model::FillRole::wait;
  if (claim_.taken_over()) return model::FillRole::compare;
  return ingested == 0 || ingested == message.snapshot ? model::FillRole::copy : model::FillRole::compare;
}

Heard Recovery::heard() const {
  Heard result{{}, partial_ends_, damaged()};
  for (const auto& [source, end] : ends_) result.whole.insert(source);
  return result;
}

// Ranges of one incarnation are joined if they touch. Any other range replaces the server's previous one.
void Recovery::add_delivered(const model::Delivered& range) {
  const auto it =
      std::ranges::find_if(delivered_, [&](const auto& d) { return d.from.server() == range.from.server(); });
  if (it == delivered_.end()) {
    if (delivered_.size() >= kStampersMax) delivered_.erase(delivered_.begin());
    delivered_.push_back(range);
  } else if (it->from.incarnation() != range.from.incarnation() || range.from > it->before || range.before < it->from) {
    *it = range;
  } else {
    it->from = std::min(it->from, range.from);
    it->before = std::max(it->before, range.before);
    it->all = range.all;
  }
}

}  // namespace cantle::proto::push
