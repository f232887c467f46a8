// MUTANT("name") for patched files; tree.sh adds the #include. base::set_mutant() or $CANTLE_MUTANT enables one mutant
// at run time, so that one build tests all of them.
#pragma once

#include "lib/common/base/testing.h"

namespace cantle::mutants {

// Whether patched code is linked into this program. Any use of MUTANT instantiates kRegistered, which sets it.
inline bool linked = false;
template <class = void>
inline const bool kRegistered = linked = true;

}  // namespace cantle::mutants

#undef MUTANT
#define MUTANT(name) (::cantle::mutants::kRegistered<> && ::cantle::base::mutant_on(name))
