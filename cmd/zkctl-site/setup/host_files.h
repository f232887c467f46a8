// Writes the files that follow from a site's plan, certificates and roles.
#pragma once

#include "cmd/zkctl-site/setup/site.h"

namespace cantle::zkctl::setup {

// Those of every host, application and mirror, and of Prometheus. The operator's edits are kept.
base::Status write_derived_files(const Site& site, const Plan& plan);
// Points admin.conf at the directory's present path.
base::Status relocate(const Site& site);
// Points the hosts' and the administrator's settings at plan.coord.
base::Status write_coord(const Site& site, const Plan& plan);
base::Status remove_certificate(const Site& site, const std::string& name);

}  // namespace cantle::zkctl::setup
