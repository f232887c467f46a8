#include "cmd/respgate/shared/census.h"

#include <numeric>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/shared/logic/lease_history.h"
#include "cmd/respgate/shared/records.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr uint8_t kChannelRecords = 64, kPatternRecord = kChannelRecords, kClientRecords = 32;
constexpr size_t kCensusEntryBytes = 64;  // besides its name
constexpr size_t kSingleCensusReads = 4;
constexpr std::chrono::milliseconds kLeasePoll{100}, kLeaseWaitMax{3000};

// Those that hold items of the kind.
std::vector<uint8_t> census_records(uint8_t kind) {
  if (kind == Subscriptions::pattern) return {kPatternRecord};
  std::vector<uint8_t> records(kind == kClientItem ? kClientRecords : kChannelRecords);
  std::iota(records.begin(), records.end(), kind == kClientItem ? kPatternRecord + 1 : 0);
  return records;
}

uint8_t census_record(uint8_t kind, const std::string& name) {
  const auto records = census_records(kind);
  return records[base::crc32c(name) % records.size()];
}

std::string census_name(uint8_t record) { return "census:" + std::to_string(record); }

}  // namespace

Directory directory_of(Workspace& workspace, std::string_view record) {
  auto directory = decode_shared<Directory>(record);
  auto site = workspace.store.site();
  return directory.site == site ? directory : Directory{std::move(site)};
}

Roster roster_of(Workspace& workspace, std::string_view record) {
  auto roster = decode_shared<Roster>(record);
  auto site = workspace.store.site();
  return roster.site == site ? roster : Roster{std::move(site)};
}

std::vector<std::string> lease_records(const Gateways& gateways) {
  std::vector<std::string> names;
  for (const auto& gateway : gateways) names.push_back(gateway.lease_record());
  return names;
}

std::set<uint64_t> remove_gone(Workspace& workspace, Gateways& gateways, std::span<const std::string> leases) {
  auto* history = workspace.store.leases();
  std::set<uint64_t> undecided;
  size_t next = 0;
  std::erase_if(gateways, [&](const Gateway& gateway) {
    const bool has_lease = !leases[next++].empty();
    if (history == nullptr) return !has_lease;
    const auto verdict = history->observe(gateway.id, has_lease, workspace.store.now());
    if (verdict == LeaseHistory::Verdict::undecided) undecided.insert(gateway.id);
    return verdict == LeaseHistory::Verdict::gone;
  });
  return undecided;
}

void LocalCensus::set(uint8_t kind, const std::string& name, size_t count) {
  const auto record = census_record(kind, name);
  auto& items = counts_[record];
  if (count == 0)
    items.erase({kind, name});
  else
    items[{kind, name}] = static_cast<uint32_t>(count);
  if (items.empty()) counts_.erase(record);
  changed.insert(record);
}

void LocalCensus::mark_all_changed() {
  for (const auto& entry : counts_) changed.insert(entry.first);
}

bool LocalCensus::write(View& view, const Records& records, uint64_t self, const Directory& directory) const {
  std::vector<KeyRead> keys;
  for (const auto record : records) keys.push_back({internal_key(census_name(record))});
  view.workspace.prefetch(std::move(keys));
  bool complete = true;
  for (const auto record : records) {
    auto entries = decode_shared<std::vector<CensusEntry>>(view.internal(census_name(record)));
    std::erase_if(entries, [&](const auto& entry) { return entry.gateway == self || !directory.has(entry.gateway); });
    if (const auto own = counts_.find(record); own != counts_.end())
      for (const auto& [item, count] : own->second) entries.push_back({self, item.first, item.second, count});
    size_t bytes = 0;
    const auto full = [&](const auto& entry) {
      return (bytes += kCensusEntryBytes + entry.name.size()) > model::kValueMax;
    };
    complete = std::erase_if(entries, full) == 0 && complete;
    view.put_internal(census_name(record), entries.empty() ? "" : wire::encode(entries));
  }
  return complete;
}

RemoteCensus::RemoteCensus(Workspace& workspace, uint64_t self) : workspace_(workspace) {
  if (self != 0) others_ = directory_of(workspace, peek_shared(workspace, {kDirectoryRecord})[0]).gateways;
  std::erase_if(others_, [self](const Gateway& gateway) { return gateway.id == self; });
}

// A gateway that is still undecided at the end is counted.
void RemoteCensus::await_leases(std::span<const std::string> leases) {
  auto& store = workspace_.store;
  const auto end = store.now() + kLeaseWaitMax;
  auto undecided = remove_gone(workspace_, others_, leases);
  while (!undecided.empty() && store.now() < end) {
    workspace_.require(store.sleep_for(kLeasePoll));
    store.extend_deadline();
    undecided = remove_gone(workspace_, others_, peek_shared(workspace_, lease_records(others_)));
  }
}

// The first request also reads the leases.
void RemoteCensus::read(std::vector<uint8_t> records) {
  std::erase_if(records, [this](uint8_t record) { return records_.contains(record); });
  if (records.empty() || others_.empty()) return;
  if (records_.size() > kSingleCensusReads && records[0] < kChannelRecords) {
    std::erase_if(records, [](uint8_t record) { return record < kChannelRecords; });
    for (const auto record : census_records(Subscriptions::channel))
      if (!records_.contains(record)) records.push_back(record);
  }
  std::vector<std::string> names;
  names.reserve(records.size());
  for (const auto record : records) names.push_back(census_name(record));
  if (records_.empty()) std::ranges::move(lease_records(others_), std::back_inserter(names));
  const auto values = peek_shared(workspace_, names);
  if (records_.empty()) await_leases(std::span(values).subspan(records.size()));
  for (size_t i = 0; i < records.size(); ++i) {
    workspace_.charge(values[i].size());
    auto& entries = records_[records[i]] = decode_shared<std::vector<CensusEntry>>(values[i]);
    std::erase_if(entries, [this](const auto& e) { return std::ranges::count(others_, e.gateway, &Gateway::id) == 0; });
  }
}

size_t RemoteCensus::count(uint8_t kind, const std::string& name) {
  if (others_.empty()) return 0;
  const auto record = census_record(kind, name);
  read({record});
  size_t sum = 0;
  for (const auto& entry : records_[record])
    if (entry.kind == kind && entry.name == name) sum += entry.count;
  return sum;
}

size_t RemoteCensus::receivers(const Message& message) {
  if (message.shard || others_.empty()) return count(Subscriptions::shard, message.channel);
  read({census_record(Subscriptions::channel, message.channel), kPatternRecord});
  size_t sum = count(Subscriptions::channel, message.channel);
  for (const auto& entry : records_[kPatternRecord]) {
    workspace_.check_time();
    if (check_pattern(entry.name) && glob_matches(entry.name, message.channel)) sum += entry.count;
  }
  return sum;
}

RemoteCensus::Counts RemoteCensus::all(uint8_t kind) {
  read(census_records(kind));
  Counts counts;
  for (const auto& [record, entries] : records_)
    for (const auto& entry : entries)
      if (entry.kind == kind) counts[entry.name] += entry.count;
  return counts;
}

}  // namespace cantle::respgate
