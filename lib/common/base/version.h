// The version of this tree. The Makefile reads it from here, so a new version recompiles only the files that use it.
#pragma once

#ifndef CANTLE_VERSION
#define CANTLE_VERSION "1.1.0"
#endif
