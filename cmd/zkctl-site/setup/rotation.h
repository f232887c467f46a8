// Replaces the secrets that a site's hosts share, in three stages that are each deployed before the next.
//
//   stage  ZooKeeper's peers          ZooKeeper's password           CA, after a lost directory
//   1      also accept a new secret
//   2      present the new secret     both are valid; use the new    hosts get new certificates
//   3      accept only the new one    only the new one is valid      only the new CA is trusted
//
// Hosts that are one stage apart work together. A stage that was interrupted can be repeated.
#pragma once

#include <functional>

#include "cmd/zkctl-site/setup/site.h"
#include "lib/common/base/random.h"

namespace cantle::zkctl::setup {

constexpr size_t kRotationStages = 3;
// While this exists, ca.pem also holds the CA of a lost directory.
constexpr const char* kLostCaFile = "lost-ca.pem";

// Runs zkctl acl secure with the credentials in a file.
using SecureZnodes = std::function<base::Status(const std::string& path)>;

// A removed host knows them, they were sent in clear text, ZooKeeper's peers have none, or their rotation is
// unfinished.
bool has_old_passwords(const Site& site, const Plan& plan);
base::Status advance_rotation(const Site& site, base::Random& random, const SecureZnodes& secure);
// Writes the files for a stage of deploy/logic/tls_stages.h. The last one is followed by a rotation.
base::Status write_tls_stage(const Site& site, base::Random& random, size_t stage);
// All stages at once, for an ensemble that is about to start empty.
base::Status replace_passwords(const Site& site, base::Random& random);

}  // namespace cantle::zkctl::setup
