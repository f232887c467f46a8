// The arguments of INFO.
#pragma once

#include <string_view>

#include "cmd/respgate/protocol/parser.h"

namespace cantle::respgate {

bool wants_info_section(const Args& args, std::string_view lower_case_name);

}  // namespace cantle::respgate
