// Locality: what a gateway contributes to the assignment of hash slots: its local servers and the table's placement.
#pragma once

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/shared/logic/placement.h"

namespace cantle::respgate {

class Locality {
 public:
  // Without `chosen` servers, the local ones are those that advertise `host` or an address of this machine.
  Locality(std::string host, std::vector<std::string> chosen) : host_(std::move(host)), chosen_(std::move(chosen)) {}

  // Uses what the table's client knows, and now and then has it ask again.
  void update(const Table& table);

  const std::vector<std::string>& servers() const { return servers_; }
  const Placement& placement() const { return placement_; }

 private:
  std::string host_;
  std::vector<std::string> chosen_, servers_;
  client::MapPtr map_;
  Placement placement_;
  base::Instant refresh_at_{};
  bool warned_ = false;
};

}  // namespace cantle::respgate
