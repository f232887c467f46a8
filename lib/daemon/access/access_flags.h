// The flags of cantle-security(7). Include it in main.cc files only, like CLI11.
#pragma once

#include <CLI/CLI.hpp>

#include "lib/daemon/access/access_control.h"

namespace cantle::daemon {

inline void add_roles_flag(CLI::App& app, std::string& path) {
  app.add_option("--roles-file", path, "File of principals and their roles; see cantle-security(7)");
}

inline void add_audit_flag(CLI::App& app, GlobalFlags& flags) {
  app.add_option("--audit-log", flags.audit_log, "Append administrative actions to this file");
}

// For programs that change the coordination service.
inline void add_admin_flags(CLI::App& app, GlobalFlags& flags) {
  add_audit_flag(app, flags);
  app.add_option("--coord-auth-file", flags.coord_auth_file, "File with the ZooKeeper credentials, as user:password");
}

}  // namespace cantle::daemon
