// The records with which running gateways list themselves and their clients. They are not part of a table's data.
#pragma once

#include "lib/redis/keys.h"

namespace cantle::respgate {

inline bool is_presence_key(std::string_view stored) {
  if (!stored.starts_with(kReservedPrefix)) return false;
  stored.remove_prefix(kReservedPrefix.size());
  return stored == "ngateways" || stored.starts_with("ngateway:") || stored.starts_with("ncensus:");
}

}  // namespace cantle::respgate
