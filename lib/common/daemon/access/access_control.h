// Declares --roles-file, --audit-log and --coord-auth-file, and turns them into the settings of servers and tools.
#pragma once

#include "lib/common/coord/coord.h"
#include "lib/common/daemon/app.h"

namespace cantle::daemon {

void add_roles_flag(CLI::App& app, std::string& path);
void add_audit_flag(CLI::App& app, GlobalFlags& flags);
// For programs that change the coordination service.
void add_admin_flags(CLI::App& app, GlobalFlags& flags);

// Creates `own.guard`, or updates it after GlobalFlags::reload. After an error the previous roles stay in force.
base::Status load_access(const GlobalFlags& flags, DaemonFlags& own);

// The credentials in --coord-auth-file; none if it is not set.
base::Result<std::vector<std::string>> read_coord_auth(const GlobalFlags& flags);

// For tools that change the coordination service: its URL, the credentials, and auditing of every change.
base::Result<coord::Options> tool_coord_options(const GlobalFlags& flags);

// Writes an entry with the invoking user to --audit-log, if that is set.
base::Status audit_tool_action(const GlobalFlags& flags, std::string_view event, const std::string& arguments);

}  // namespace cantle::daemon
