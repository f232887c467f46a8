// Subscriptions: the channels and patterns of one gateway's clients, by name and by client ID.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <set>
#include <span>

#include "cmd/respgate/pubsub/message.h"

namespace cantle::respgate {

base::Status check_channel(std::string_view name);  // limits its length, and with that the time to match patterns

class Subscriptions {
 public:
  enum Kind : uint8_t { channel, pattern, shard };
  using Index = std::map<std::string, std::set<uint64_t>>;
  struct Subscriber {
    std::array<std::set<std::string>, 3> names{};  // by kind
    size_t bytes = 0;                              // 0 if it has no subscription
  };
  struct Match {
    Kind kind = channel;
    std::string name{};
    std::vector<uint64_t> clients{};
  };

  // Whether adding the names stays within the limits. The error is a reply.
  // `same_principal` selects the clients whose patterns count as this one's; the default is all.
  base::Status check(uint64_t client, Kind kind, std::span<const std::string> names,
                     const std::function<bool(uint64_t)>& same_principal = {}) const;
  void add(uint64_t client, Kind kind, const std::string& name);
  void remove(uint64_t client, Kind kind, const std::string& name);
  void remove_all(uint64_t client);

  std::vector<Match> matches(const Message& message) const;
  const Index& index(Kind kind) const { return indexes_[kind]; }
  const Subscriber& of(uint64_t client) const;
  bool has(uint64_t client) const { return subscribers_.contains(client); }
  size_t subscribers() const { return subscribers_.size(); }

  std::function<void(Kind kind, const std::string& name, size_t clients)> on_count;  // called for each change

 private:
  std::array<Index, 3> indexes_;
  std::map<uint64_t, Subscriber> subscribers_;
};

}  // namespace cantle::respgate
