// The arguments of INFO, and the version that it reports.
#pragma once

#include <string_view>

#include "cmd/respgate/protocol/parser.h"

namespace cantle::respgate {

struct Caller;

const char* reported_version(const Caller& caller);
bool wants_info_section(const Args& args, std::string_view lower_case_name);

}  // namespace cantle::respgate
