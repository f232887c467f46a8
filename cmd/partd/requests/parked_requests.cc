#include "cmd/partd/requests/parked_requests.h"

#include "lib/common/base/quota.h"

namespace cantle::partd {

namespace {

constexpr size_t kParkedMax = 4096;  // requests that wait for a newer map
constexpr size_t kParkedBytesMax = size_t{32} << 20;

}  // namespace

void ParkedRequests::park(const std::string& table, model::TxnSeq at_least, base::Instant deadline, size_t bytes,
                          std::function<void()> again, std::function<void()> give_up) {
  maps_.hint(table, at_least);
  // The quotas are by table. Callers can invent names, so all unknown tables count as one.
  const auto own = [&] {
    std::pair<size_t, size_t> count_and_bytes(1, bytes);
    const bool known = maps_.follows(table);
    for (const auto& [name, requests] : parked_) {
      if (known ? name != table : maps_.follows(name)) continue;
      count_and_bytes.first += requests.size();
      for (const auto& request : requests) count_and_bytes.second += request.bytes;
    }
    return count_and_bytes;
  };
  if (!base::within_quota(kParkedMax, parked_count_ + 1, [&] { return own().first; }) ||
      !base::within_quota(kParkedBytesMax, parked_bytes_ + bytes, [&] { return own().second; }))
    return give_up();
  parked_count_++;
  parked_bytes_ += bytes;
  parked_[table].push_back({deadline, at_least, bytes, std::move(again), std::move(give_up)});
}

void ParkedRequests::park_unknown(const std::string& table, base::Instant deadline, size_t bytes,
                                  std::function<void()> again, std::function<void()> give_up) {
  if (!session_.connected()) return give_up();
  if (const auto map = tables_.installed(table); !maps_.uuid(table).none() && !maps_.gone(table) && map && map->dropped)
    return give_up();
  park(table, {1}, std::min(deadline, loop_.now() + kUnknownWait), bytes, std::move(again), std::move(give_up));
  if (!maps_.follows(table)) maps_.read_tables();
}

base::Error ParkedRequests::unknown_table(const std::string& table, base::Error missing) const {
  if (!maps_.loading(table)) return missing;
  return {base::Code::unavailable, "the server has not loaded the table's partition map yet; retry"};
}

std::function<void()> ParkedRequests::fail_unknown(const std::string& table, const rpc::Responder& responder,
                                                   const base::Error& missing) const {
  return [this, table, responder, missing] { responder.fail(unknown_table(table, missing)); };
}

std::function<void()> ParkedRequests::fail_late(const rpc::Responder& responder) {
  return [responder] {
    responder.fail({base::Code::unavailable, "timed out waiting for the requested partition map version; retry"});
  };
}

void ParkedRequests::refuse_unlisted() {
  for (auto it = parked_.begin(); it != parked_.end();) {
    const auto table = (it++)->first;
    if (!maps_.follows(table)) refuse_unknown(table);
  }
}

void ParkedRequests::refuse_unknown(const std::string& table) {
  auto node = parked_.extract(table);
  if (node.empty()) return;
  for (auto& p : node.mapped()) {
    parked_count_--;
    parked_bytes_ -= p.bytes;
    p.give_up();
  }
}

void ParkedRequests::unpark(const std::string& table) {
  auto it = parked_.find(table);
  const auto map = tables_.installed(table);
  if (it == parked_.end() || !map) return;
  std::deque<Parked> keep;
  for (auto& p : it->second) {
    if (p.at_least > map->txnseq) {
      keep.push_back(std::move(p));
      continue;
    }
    parked_count_--;
    parked_bytes_ -= p.bytes;
    loop_.defer(lifetime_.guard(std::move(p.again)));
  }
  if (keep.empty())
    parked_.erase(it);
  else
    it->second = std::move(keep);
}

void ParkedRequests::expire_parked() {
  const auto at = loop_.now();
  for (auto it = parked_.begin(); it != parked_.end();) {
    std::erase_if(it->second, [&](Parked& p) {
      if (p.deadline > at) return false;
      parked_count_--;
      parked_bytes_ -= p.bytes;
      p.give_up();
      return true;
    });
    it = it->second.empty() ? parked_.erase(it) : std::next(it);
  }
}

}  // namespace cantle::partd
