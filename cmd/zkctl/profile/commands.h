// zkctl profile, and what a profile means for zkctl table create.
#pragma once

#include "cmd/zkctl/verbs.h"

namespace cantle::zkctl {

struct ProfileFlags {
  std::string name;
};
base::Result<int> profile_show(Tool& tool, const NoFlags& flags);
base::Result<int> profile_set(Tool& tool, const ProfileFlags& flags);

// Fills in what the command line left open, from flags.profile and flags.redis.
base::Result<TableCreateFlags> with_table_defaults(Tool& tool, TableCreateFlags flags);
// After a table was created: mentions a default with which it can lose data.
void explain_defaults(const Tool& tool, const TableCreateFlags& flags);

// Prints on stderr something that the user must know, although the command succeeds.
void print_note(daemon::Format format, const std::string& text);
// Prints advice on stderr if that is a terminal, so that scripts see no new output.
void print_hint(const Tool& tool, const std::string& text);

}  // namespace cantle::zkctl
