// The version of Redis that the gateway reports. Clients choose their commands by it.
#pragma once

namespace cantle::respgate {

constexpr const char* kRedisVersion = "7.4.0";
constexpr int kRedisVersionNumber = 0x070400;

}  // namespace cantle::respgate
