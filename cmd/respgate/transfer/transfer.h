// respgate import and respgate export. Both are clients of a running gateway; see respgate(8).
#pragma once

#include <string>

#include "lib/common/daemon/app.h"

namespace cantle::respgate::transfer {

struct Flags {
  std::string path;  // a file, "-", or for import a directory or the URL of a server
  std::string gateway;
  std::string timeout = "2m";
  bool progress = false;

  std::string target;  // only for export; empty if not given

  // Only for import.
  std::string existing = "refuse";
  bool skip_unsupported = false, dry_run = false, compare_only = false;
  std::string source_user, source_password_file;
  io::TlsSettings source_tls;
  bool ignore_aof = false;
};

// These return the exit status.
base::Result<int> run_import(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> run_export(const daemon::GlobalFlags& global, const Flags& flags);

}  // namespace cantle::respgate::transfer
