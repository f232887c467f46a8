// What the declaration of an RPC method consists of. The declarations are in methods.h.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "lib/common/model/access/rules.h"

namespace cantle::model {

// Who answers a method. partd answers UNAVAILABLE for kOnPartd until it has joined its cluster. kAtStartup is for
// handlers that a daemon has from the start.
constexpr uint8_t kOnPartd = 1, kOnMdserver = 2, kOnReplpush = 4, kAtStartup = 8;

// How partd limits a method under load (cmd/partd/admission).
enum class Admit : uint8_t {
  always,  // replication, elections and administration, which must work under overload
  get,
  scan,
  write,  // one record; needs a decoder in wire/write_methods.cc
  batch,  // the same for many
  txn,
  txn_piece,
  move,  // copies a replica, so it yields to clients
};

// The connection that a method takes between two servers (cmd/partd/cluster/logic/lanes.h).
enum class Via : uint8_t { by_size, control, small, forward, read, bulk };

enum class Audit : uint8_t { no, yes };

struct MethodTraits {
  Via via = Via::by_size;
  bool transfer = false;      // between servers, it times out only on lack of progress
  bool notification = false;  // it has no reply; replpush and mdserver accept some as requests too
  bool slow_log = false;      // it can appear in the slow-request log
};

// In place of a message type: an empty map, and an encoding that has no struct or differs between daemons.
struct NoFields {};
struct OwnEncoding;

// It has no pointers or padding, so that methods.h can be turned into an array at compile time.
class MethodInfo {
 public:
  // `roles`: any one of these access:: roles may call it.
  constexpr MethodInfo(std::string_view name, uint8_t daemons, unsigned roles, Audit audit, Admit admit,
                       MethodTraits traits)
      : size_(static_cast<uint8_t>(name.size())),
        daemons_(daemons),
        roles_(static_cast<uint8_t>(roles)),
        audit_(audit),
        admit_(admit),
        traits_(traits) {
    if (daemons == 0 || roles == 0) a_method_needs_a_daemon_and_a_role();
    for (size_t i = 0; i < name.size(); i++) name_.at(i) = name[i];
    name_.at(name.size()) = '\0';
  }

  constexpr std::string_view name() const { return {name_.data(), size_}; }
  constexpr const char* c_str() const { return name_.data(); }
  constexpr bool served_by(uint8_t daemon) const { return (daemons_ & daemon) != 0; }
  constexpr access::Rule rule() const { return {roles_, audit_ == Audit::yes}; }
  constexpr Admit admit() const { return admit_; }
  constexpr const MethodTraits& traits() const { return traits_; }

  // A declaration can stand wherever a method's name is expected.
  constexpr operator std::string_view() const { return name(); }  // NOLINT(google-explicit-constructor)
  operator std::string() const { return std::string(name()); }    // NOLINT(google-explicit-constructor)
  friend constexpr bool operator==(const MethodInfo& method, std::string_view name) { return method.name() == name; }

 private:
  static void a_method_needs_a_daemon_and_a_role() {}  // not constexpr, so a call is a compile error

  std::array<char, 23> name_{};
  uint8_t size_, daemons_, roles_;
  Audit audit_;
  Admit admit_;
  MethodTraits traits_;
};

template <class RequestType, class ReplyType = NoFields>
struct Method : MethodInfo {
  using Request = RequestType;
  using Reply = ReplyType;
  constexpr Method(std::string_view name, uint8_t daemons, unsigned roles, Audit audit, Admit admit,
                   MethodTraits traits = {})
      : MethodInfo(name, daemons, roles, audit, admit, traits) {}
};

std::span<const MethodInfo> all_methods();
const MethodInfo* find_method(std::string_view name);  // null if it is not declared

}  // namespace cantle::model
