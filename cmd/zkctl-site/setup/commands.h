// zkctl cert and zkctl setup. They only write local files.
#pragma once

#include "lib/control/zkctl/command_line.h"

namespace cantle::zkctl::setup {

base::Result<int> cert_ca(const daemon::GlobalFlags& global, const CertFlags& flags);
base::Result<int> cert_issue(const daemon::GlobalFlags& global, const CertFlags& flags);
base::Result<int> cert_renew(const daemon::GlobalFlags& global, const CertFlags& flags);
base::Result<int> cert_list(const daemon::GlobalFlags& global, const CertFlags& flags);
base::Result<int> write_setup(const daemon::GlobalFlags& global, const SetupFlags& flags);

}  // namespace cantle::zkctl::setup
