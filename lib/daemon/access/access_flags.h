// For programs that use CLI11 directly: includes it, and the flags of cantle-security(7) from access_control.h.
#pragma once

#include <CLI/CLI.hpp>

#include "lib/daemon/access/access_control.h"
