// Shared by CLIENT and HELLO.
#pragma once

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

// The caller's entry in the census of clients; empty if it has none.
std::string census_entry(const Caller& caller);
// A Prerequisite that fills Caller::remote_clients.
void read_remote_clients(const std::shared_ptr<Caller>& caller, const std::function<void()>& done);

// Sets a name that CLIENT LIST prints, if the text is valid.
Outcome set_label(std::string& label, const std::string& text);

}  // namespace cantle::respgate
