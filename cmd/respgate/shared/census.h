// The census: the subscriptions and named clients of all gateways, in a fixed number of shared records.
//
// An item's hash selects its record, so a change rewrites, and a PUBLISH reads, only a small part. Entries count only
// while their gateway is in the directory and not gone. A gateway that joins again writes all of its entries again.
#pragma once

#include <map>
#include <set>
#include <span>

#include "cmd/respgate/data/view.h"
#include "cmd/respgate/pubsub/subscriptions.h"
#include "cmd/respgate/shared/logic/roster.h"

namespace cantle::respgate {

constexpr uint8_t kClientItem = 3;  // the other kinds are those of Subscriptions

struct CensusEntry {
  uint64_t gateway = 0;
  uint8_t kind = 0;
  std::string name{};
  uint32_t count = 0;
  CANTLE_FIELDS(gateway, kind, name, count)
};

// This gateway's entries.
class LocalCensus {
 public:
  using Records = std::set<uint8_t>;

  void set(uint8_t kind, const std::string& name, size_t count);
  bool empty() const { return counts_.empty(); }
  // Replaces this gateway's entries in the records, and drops those of unlisted gateways. False: some did not fit.
  bool write(View& view, const Records& records, uint64_t self, const Directory& directory) const;
  void mark_all_changed();

  Records changed;

 private:
  std::map<uint8_t, std::map<std::pair<uint8_t, std::string>, uint32_t>> counts_;  // by record
};

// The entries of the other gateways, read when first needed. The methods throw RunStopped.
class RemoteCensus {
 public:
  using Counts = std::map<std::string, size_t>;

  RemoteCensus(Workspace& workspace, uint64_t self);

  size_t receivers(const Message& message);
  size_t count(uint8_t kind, const std::string& name);
  Counts all(uint8_t kind);

 private:
  void read(std::vector<uint8_t> records);
  void await_leases(std::span<const std::string> leases);

  Workspace& workspace_;
  Gateways others_;
  std::map<uint8_t, std::vector<CensusEntry>> records_;
};

// The directory in the record, or an empty one if that is from another table or timeline.
Directory directory_of(Workspace& workspace, std::string_view record);
Roster roster_of(Workspace& workspace, std::string_view record);  // likewise

std::vector<std::string> lease_records(const Gateways& gateways);
// Removes the gateways that are gone, given the values of their leases. Returns the IDs of the undecided ones.
std::set<uint64_t> remove_gone(Workspace& workspace, Gateways& gateways, std::span<const std::string> leases);

}  // namespace cantle::respgate
