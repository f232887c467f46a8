#include "cmd/partd/quorum/logic/leader/uncommitted_writes.h"

#include <algorithm>

#include "lib/common/base/check.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::proto::quorum {

using model::Lsn;

namespace {

constexpr size_t kSpareRequestsMax = 64;

Reply abandoned_reply(const InBlock& request, const base::Error& why) {
  if (!request.may_happen) return {request.id, base::fail(why)};
  return {request.id, base::fail(base::Code::outcome_unknown, model::kMayStillCommit + (": " + why.text))};
}

}  // namespace

base::Error no_quorum_error(std::string text) {
  base::Error error(base::Code::no_quorum, std::move(text));
  error.retry_after_ms = kNoQuorumRetryMs;
  return error;
}

Lsn UncommittedWrites::next_lsn() const {
  if (building_.empty()) return ctx_.log.end().lsn.next();
  const auto& last = building_.back();
  return Lsn{last.first.value + last.records};
}

WriteSlot UncommittedWrites::slot_for(const WaitingWrite& write, Effects& out) {
  if (batch_ && batch_->bytes + write.bytes > kBlockGather) close_batch(out);
  const BatchId id = batch_ ? batch_->id : last_batch_ + 1;
  const Lsn first = batch_ ? Lsn{batch_->first.value + batch_->records} : next_lsn();
  return {write.id, id, ctx_.epoch, first, write.deadline};
}

void UncommittedWrites::place(const WriteSlot& slot, const Judged& judged, Effects& out) {
  if (judged.records == 0) return answer_later({slot.request, judged.after, slot.deadline, judged.may_happen}, out);
  if (!batch_) {
    last_batch_ = slot.batch;
    batch_.emplace();
    batch_->id = slot.batch;
    batch_->first = slot.first;
    batch_->since = ctx_.now;
    batch_->requests.swap(spare_requests_);
  }
  batch_->records += judged.records;
  batch_->bytes += judged.bytes;
  batch_->requests.push_back({slot.request, Lsn{slot.first.value + judged.records - 1}, slot.deadline});
}

// A result that depends on uncommitted records waits for their commit (S24).
void UncommittedWrites::answer_later(const InBlock& request, Effects& out) {
  if (request.last <= ctx_.log.commit()) {
    out.emplace_back(Reply{request.id, Written{ctx_.epoch, request.last}});
    return;
  }
  if (batch_)
    batch_->requests.push_back(request);
  else if (!building_.empty())
    building_.back().requests.push_back(request);
  else
    requests_.push_back(request);
}

void UncommittedWrites::close_batch(Effects& out) {
  if (!batch_) return;
  out.emplace_back(Build{batch_->id, model::BlockKind::data, ctx_.epoch, batch_->first, ctx_.log.commit()});
  bytes_ += batch_->bytes;
  building_.push_back(std::move(*batch_));
  batch_.reset();
}

BatchId UncommittedWrites::build_marker(model::BlockKind kind, const model::AttemptId& attempt, Effects& out) {
  close_batch(out);
  Gathered marker;
  marker.id = ++last_batch_;
  marker.first = next_lsn();
  marker.records = 1;
  marker.kind = kind;
  marker.attempt = attempt;
  out.emplace_back(Build{marker.id, kind, ctx_.epoch, marker.first, ctx_.log.commit(), attempt});
  building_.push_back(std::move(marker));
  return last_batch_;
}

Gathered UncommittedWrites::take_built(BatchId id) {
  const auto it = std::ranges::find(building_, id, &Gathered::id);
  CHECK(it != building_.end() && bytes_ >= it->bytes);
  Gathered batch = std::move(*it);
  building_.erase(it);
  bytes_ -= batch.bytes;
  return batch;
}

void UncommittedWrites::appended(Gathered batch, Lsn last) {
  blocks_.push_back({last, batch.bytes});
  bytes_ += batch.bytes;
  for (const auto& request : batch.requests) requests_.push_back(request);
  batch.requests.clear();
  if (batch.requests.capacity() <= kSpareRequestsMax) spare_requests_.swap(batch.requests);
}

void UncommittedWrites::committed(Lsn lsn, Effects& out) {
  while (!blocks_.empty() && blocks_.front().last <= lsn) {
    bytes_ -= blocks_.front().bytes;
    blocks_.pop_front();
  }
  CHECK(bytes_ == 0 || has_blocks() || building());
  while (!requests_.empty() && requests_.front().last <= lsn) {
    out.emplace_back(Reply{requests_.front().id, Written{ctx_.epoch, requests_.front().last}});
    requests_.pop_front();
  }
}

bool UncommittedWrites::has_expired() const {
  return std::ranges::any_of(requests_, [this](const InBlock& request) { return ctx_.now >= request.deadline; });
}

void UncommittedWrites::expire(Effects& out) {
  const auto why = no_quorum_error("timed out waiting for a majority of the replicas");
  std::erase_if(requests_, [&](const InBlock& request) {
    if (ctx_.now < request.deadline) return false;
    out.emplace_back(abandoned_reply(request, why));
    return true;
  });
}

void UncommittedWrites::fail_all(const base::Error& why, Effects& out) {
  for (const auto& request : requests_) out.emplace_back(abandoned_reply(request, why));
  requests_.clear();
  // A batch whose Build was emitted will reach the log. The open batch will not.
  for (auto& batch : building_)
    for (const auto& request : std::exchange(batch.requests, {})) out.emplace_back(abandoned_reply(request, why));
  if (batch_)
    for (const auto& request : batch_->requests) out.emplace_back(Reply{request.id, base::fail(why)});
  batch_.reset();
}

void UncommittedWrites::footprint(base::Footprint& f) const {
  f.add_tail(blocks_);
  f.add_tail(requests_);
  f.add_tail(building_);
  f.add_tail(spare_requests_);
}

}  // namespace cantle::proto::quorum
