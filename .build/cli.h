// Precompiled for the programs' main.cc files.
#include <CLI/CLI.hpp>

#include ".build/common.h"
