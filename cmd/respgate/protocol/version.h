// The version of Redis that the gateway reports. Clients choose their commands by it, so it follows the table's format.
#pragma once

namespace cantle::respgate {

struct RedisVersion {
  const char* text;
  int number;
};

constexpr RedisVersion redis_version(bool is_paged) {
  return is_paged ? RedisVersion{"7.4.0", 0x070400} : RedisVersion{"7.0.15", 0x07000f};
}

}  // namespace cantle::respgate
