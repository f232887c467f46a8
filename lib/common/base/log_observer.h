// Lets a test see every log event, at any level and before it is formatted.
#pragma once

#include "lib/common/base/log.h"

namespace cantle::base {

using LogObserver = void (*)(std::string_view event, std::initializer_list<Field> fields);
// Call it before any other thread starts.
void set_log_observer(LogObserver observer);

}  // namespace cantle::base
