// Converts the results of the library to Python values.
#pragma once

#include "lib/api/python/native/arguments.h"

namespace cantle::python {

extern Dataclass record_class, op_class, range_class;

// The result of the function's only argument, which is a future that is ready.
const cantle_result& ready_result(Arguments& in);
// The same, but raises the result's error.
const cantle_result& successful_result(Arguments& in);

Ref new_point(const cantle_key& key);
Ref new_record(const cantle_record& record);
// A list, with None for each absent record.
Ref new_records(const cantle_record* records, size_t count);
Ref new_op(const cantle_op& op);

}  // namespace cantle::python
