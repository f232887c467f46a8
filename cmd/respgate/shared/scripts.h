// Keeps scripts in the table, so that every gateway knows them. It uses the caller's token. A script that cannot be
// stored, because of the caller's role or the table's state, stays in this gateway's cache alone.
#pragma once

#include "cmd/respgate/server/prerequisites.h"

namespace cantle::respgate {

// These add a Caller::followups entry. `loaded`: by SCRIPT LOAD rather than EVAL.
void share_script(Caller& caller, const std::string& source, bool loaded);
void flush_shared_scripts(Caller& caller);

// The scripts that a request names by digest and that the gateway's cache lacks.
std::vector<std::string> uncached_scripts(const Caller& caller, const Command& command, const Args& args);
void fetch_scripts(const CallerPtr& caller, const std::function<void()>& done);  // a Prerequisite

// Empties the cache after a SCRIPT FLUSH on any gateway.
void apply_script_flushes(ScriptCache& cache, const Settings& previous, const Settings& current);

}  // namespace cantle::respgate
