#include "cmd/partd/quorum/logic/quorum_read.h"

#include <algorithm>
#include <map>
#include <string_view>

namespace cantle::proto {

void QuorumGet::answered(uint32_t slot, const model::PushReadReply& reply) {
  differ_ = differ_ || (!slots_.empty() && reply.version != newest_.version);
  slots_.insert(slot);
  if (reply.found && (!newest_.found || reply.version > newest_.version)) newest_ = reply;
}

base::Result<model::GetReply> QuorumGet::result() const {
  if (!newest_.found || newest_.deleted) return base::fail(base::Code::not_found, "no such key");
  model::GetReply reply;
  reply.value = newest_.value;
  reply.version = newest_.version;
  reply.expires_ms = newest_.expires_ms;
  return reply;
}

void QuorumScan::answered(uint32_t slot, model::PushScanReply page) {
  slots_.insert(slot);
  pages_.push_back(std::move(page));
}

namespace {
// Of two points that a scan has come to, the one that it comes to first. Going down, "" is the lowest of all.
bool sooner(bool reverse, std::string_view a, std::string_view b) { return reverse ? a > b : a < b; }
}  // namespace

QuorumScan::Page QuorumScan::result() const {
  Page out;
  for (const auto& page : pages_) {
    if (!page.more || (out.more && !sooner(reverse_, page.resume, out.resume))) continue;
    out.more = true;
    out.resume = page.resume;
  }
  const auto complete = [&](std::string_view key) {
    return !out.more || (reverse_ ? key >= out.resume : key < out.resume);
  };
  std::map<std::string_view, const model::PushScanEntry*> newest;
  std::map<std::pair<std::string_view, model::Version>, size_t> expiry_holders;
  for (const auto& page : pages_)
    for (const auto& e : page.entries) {
      if (!complete(e.key)) continue;
      if (e.deleted && e.expires_ms) expiry_holders[{e.key, e.version}]++;
      auto [it, fresh] = newest.emplace(e.key, &e);
      if (!fresh && e.version > it->second->version) it->second = &e;
    }
  size_t bytes = 0;
  const auto take = [&](const model::PushScanEntry& e) {
    if (e.deleted && e.expires_ms && expiry_holders.at({e.key, e.version}) < pages_.size())
      out.partial_expiries.push_back({e.key, e.version, true, e.expires_ms});
    if (e.deleted) return true;
    bytes += e.key.size() + e.value.size();
    if (!out.records.empty() && (out.records.size() >= limit_ || bytes > bytes_)) {
      out.more = true;
      // Forward: this key is the next. Reverse: everything from the last one taken on is in.
      out.resume = reverse_ ? out.records.back().key : e.key;
      return false;
    }
    out.records.push_back({e.key, e.value, e.version, {}, e.expires_ms});
    return true;
  };
  if (reverse_) {
    for (auto it = newest.rbegin(); it != newest.rend() && take(*it->second); ++it) {
    }
  } else {
    for (auto it = newest.begin(); it != newest.end() && take(*it->second); ++it) {
    }
  }
  return out;
}

bool QuorumScan::needs_larger_pages(const Page& merged) const {
  if (!merged.more || merged.records.size() * 2 >= limit_) return false;
  size_t bytes = 0;
  for (const auto& r : merged.records) bytes += r.key.size() + r.value.size();
  return bytes * 2 < bytes_ && std::any_of(pages_.begin(), pages_.end(), [](const auto& page) {
           const size_t deleted =
               std::count_if(page.entries.begin(), page.entries.end(), [](const auto& e) { return e.deleted; });
           return deleted * 2 > page.entries.size();
         });
}

}  // namespace cantle::proto
