// Policy: maps the credentials of a connection to a principal and its roles. See cantle-security(7).
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::model::access {

constexpr std::string_view kAnonymous = "anonymous";

// Table names, and prefixes that end in '*'.
class TableSet {
 public:
  base::Status add(std::string_view pattern);
  void add_all(const TableSet& other);
  bool contains(std::string_view table) const;
  bool covers(const TableSet& other) const;
  bool empty() const { return patterns_.empty(); }

 private:
  std::vector<std::string> patterns_;
};

struct Principal {
  std::string name{kAnonymous};
  TableSet reads{}, writes{};  // `reads` covers `writes`
  bool is_operator = false, is_server = false;
  bool permissive = false;  // calls that its roles do not allow are logged, and then served

  bool anonymous() const { return name == kAnonymous; }
  bool has_roles_of(const Principal& other) const;
};
using PrincipalPtr = std::shared_ptr<const Principal>;

struct Credentials {
  std::string token_hash{};       // see hash_token(); empty without a token
  std::string certificate{};      // common name of a verified certificate
  std::optional<uint32_t> uid{};  // on a Unix socket
};

// SHA-256 in hexadecimal; empty for an empty token.
std::string hash_token(std::string_view token);

struct Policy {
  PrincipalPtr anonymous = std::make_shared<Principal>();
  std::map<std::string, PrincipalPtr> by_token_hash{}, by_certificate{};
  std::map<uint32_t, PrincipalPtr> by_uid{};
  std::string checksum{};  // of the file

  // A token takes precedence, so that a caller can act with fewer roles than its certificate or user has.
  // Null for an unknown token, unless the anonymous principal is permissive.
  PrincipalPtr identify(const Credentials& credentials) const;
};

}  // namespace cantle::model::access
