// Converts between Python tuples and packed keys. The encoding itself is in the library.
#pragma once

#include "lib/api/python/native/object.h"

namespace cantle::python {

// Returns bytes. `value` is a tuple.
Ref pack_tuple(PyObject* value);
Ref unpack_tuple(cantle_bytes key);

}  // namespace cantle::python
