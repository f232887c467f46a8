// `link.check`: asks a partd whether its host can open connections that are idle until a failover.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "lib/common/model/fields.h"

namespace cantle::model {

constexpr size_t kLinkTargetsMax = 64;

// What is expected at an address.
constexpr const char* kServerLink = "server";        // a cantle server
constexpr const char* kZooKeeperLink = "zookeeper";  // ZooKeeper's client port
constexpr const char* kOpenLink = "open";            // any listener
constexpr const char* kUnusedLink = "unused";        // a listener or a refusal

struct LinkCheck {
  std::map<std::string, std::string> targets{};  // the kind of each address
  uint32_t timeout_ms = 0;
  CANTLE_FIELDS(targets, timeout_ms)
};

struct LinkCheckReply {
  std::map<std::string, std::string> errors{};  // by address
  CANTLE_FIELDS(errors)
};

}  // namespace cantle::model
