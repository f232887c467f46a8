// Converts Python tuples to packed keys. The encoding itself is in the library.
#pragma once

#include "lib/api/python/native/object.h"

namespace cantle::python {

// Returns bytes. `value` is a tuple.
Ref pack_tuple(PyObject* value);

}  // namespace cantle::python
