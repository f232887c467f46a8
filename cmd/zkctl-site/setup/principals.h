// The credentials and roles of a site's hosts, administrator, applications and mirror.
//
// A known host or token gets no role again, because the operator may have revoked or reduced it.
#pragma once

#include <string>

#include "cmd/zkctl-site/setup/commands.h"
#include "cmd/zkctl-site/setup/site.h"
#include "lib/common/base/random.h"

namespace cantle::zkctl::setup {

// Grants the server role to the hosts that `plan` adds, and revokes it from those that it removes.
base::Status update_host_roles(const Site& site, const Plan& before, const Plan& plan);
base::Status add_admin_token(const Site& site, base::Random& random);
base::Status add_mirror(const Site& site, base::Random& random);
base::Status validate_application(const Site& site, const Plan& plan, const SetupFlags& flags);
base::Status add_application(const Site& site, base::Random& random, const SetupFlags& flags);
// Deletes all roles and credentials of an application or the mirror.
base::Status revoke_principal(const Site& site, const std::string& name);
// Issues a new token. The earlier ones stay valid until finish_rotation().
base::Status rotate_token(const Site& site, base::Random& random, const std::string& name);
base::Status finish_rotation(const Site& site, const std::string& name);
// Gives Prometheus a certificate without a role, in `directory`.
base::Status add_scraper(const Site& site, const std::string& directory);
// Updates the certificates in the directories of the mirror and the applications.
base::Status copy_client_certificates(const Site& site);

}  // namespace cantle::zkctl::setup
