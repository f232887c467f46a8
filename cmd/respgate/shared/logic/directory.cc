#include "cmd/respgate/shared/logic/directory.h"

#include <algorithm>

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {
constexpr size_t kNodeNameBytes = 20;
}

std::string node_name(const std::string& host, uint16_t port) {
  const auto digest = base::sha256(host + ':' + std::to_string(port));
  return base::to_hex(std::string(digest.begin(), digest.begin() + kNodeNameBytes));
}

bool Directory::has(uint64_t id) const { return std::ranges::count(gateways, id, &Gateway::id) != 0; }

bool Directory::add(const Gateway& gateway) {
  if (std::ranges::count(gateways, gateway) != 0) return true;
  std::erase_if(gateways, [&](const Gateway& other) { return other.id == gateway.id; });
  if (gateways.size() >= kGatewaysMax) return false;
  gateways.push_back(gateway);
  return true;
}

Gateways sentinel_gateways(const Gateways& live) {
  Gateways found;
  for (const auto& gateway : live) {
    const auto same = [&](const Gateway& other) { return other.host == gateway.host && other.port == gateway.port; };
    if (gateway.sentinel && gateway.port != 0 && std::ranges::none_of(found, same)) found.push_back(gateway);
  }
  return found;
}

}  // namespace cantle::respgate
