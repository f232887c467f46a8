// Shared by CLIENT and HELLO.
#pragma once

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

// Sets a name that CLIENT LIST prints, if the text is valid.
Outcome set_label(std::string& label, const std::string& text);

}  // namespace cantle::respgate
