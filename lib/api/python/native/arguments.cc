#include "lib/api/python/native/arguments.h"

#include <algorithm>
#include <cmath>

#include "lib/api/python/native/results.h"
#include "lib/api/python/native/tuples.h"

namespace cantle::python {

Dataclass range_class("cantle._types", "Range");

namespace {

Global timedelta_class("datetime", "timedelta");
Global iterable_class("collections.abc", "Iterable");
Dataclass key_class("cantle._types", "Key");

bool is_instance(PyObject* value, const Global& type) {
  const int found = run_python([&] { return PyObject_IsInstance(value, type.get()); });
  if (found < 0) throw Raised();
  return found != 0;
}

cantle_bytes view_of_bytes(PyObject* bytes) {
  return {PyBytes_AsString(bytes), static_cast<size_t>(PyBytes_Size(bytes))};
}

cantle_level level_of(PyObject* value) {
  if (value == Py_None) return CANTLE_LEVEL_DEFAULT;
  cantle_level level = CANTLE_LEVEL_ONE;
  for (const char* name : {"one", "majority", "all", "linearizable", "session", "any"}) {
    if (PyUnicode_Check(value) && PyUnicode_CompareWithASCIIString(value, name) == 0) return level;
    ++level;
  }
  raise_invalid("level must be one of one, majority, all, linearizable, session, any, not " + repr(value));
}

}  // namespace

cantle_bytes Arguments::data(PyObject* value, const char* what) {
  if (PyBytes_Check(value)) return view_of_bytes(value);
  if (PyUnicode_Check(value)) {
    Py_ssize_t size = 0;
    const char* const utf8 = PyUnicode_AsUTF8AndSize(value, &size);
    if (utf8 == nullptr) throw Raised();
    return {utf8, static_cast<size_t>(size)};
  }
  if (!PyByteArray_Check(value) && !PyMemoryView_Check(value)) raise_wrong_type(what, "str or bytes", value);
  return view_of_bytes(keep(Ref(PyBytes_FromObject(value))));
}

cantle_bytes Arguments::optional_data(PyObject* value, const char* what) {
  return value == Py_None ? cantle_bytes{} : data(value, what);
}

const char* Arguments::text(PyObject* value, const char* what) {
  if (!PyUnicode_Check(value)) raise_wrong_type(what, "str", value);
  Py_ssize_t size = 0;
  const char* utf8 = PyUnicode_AsUTF8AndSize(value, &size);
  if (utf8 == nullptr) {  // a path, for example, that is not UTF-8
    PyErr_Clear();
    PyObject* const encoded = keep(Ref(PyUnicode_AsEncodedString(value, "utf-8", "surrogateescape")));
    utf8 = PyBytes_AsString(encoded);
    size = PyBytes_Size(encoded);
  }
  if (std::cmp_not_equal(strlen(utf8), size)) raise_invalid(std::string(what) + " must not contain a NUL character");
  return utf8;
}

const char* Arguments::optional_text(PyObject* value, const char* what) {
  return value == Py_None ? nullptr : text(value, what);
}

std::vector<PyObject*> Arguments::items(PyObject* values, const char* what) {
  if (!PyList_Check(values) && !PyTuple_Check(values) &&
      (PyUnicode_Check(values) || PyBytes_Check(values) || PyByteArray_Check(values) ||
       !is_instance(values, iterable_class)))
    raise_wrong_type(what, "a list", values);
  PyObject* const all = keep(Ref(run_python([&] { return PySequence_Tuple(values); })));
  std::vector<PyObject*> result(PyTuple_Size(all));
  for (Py_ssize_t i = 0; auto& item : result) item = PyTuple_GetItem(all, i++);
  return result;
}

std::span<const double> Arguments::point(PyObject* value, const char* what) try {
  if (PyTuple_Check(value) && PyTuple_Size(value) == 0) return {};
  std::vector<double> coordinates;
  for (PyObject* item : items(value, what)) {
    coordinates.push_back(run_python([&] { return PyFloat_AsDouble(item); }));
    if (PyErr_Occurred() != nullptr) throw Raised();
  }
  return points_.emplace_back(std::move(coordinates));
} catch (const Raised&) {
  if (PyErr_ExceptionMatches(PyExc_TypeError) == 0 && PyErr_ExceptionMatches(PyExc_OverflowError) == 0) throw;
  raise_type_error(std::string(what) + " must be a sequence of numbers, such as (13.4, 52.5)");
}

cantle_bytes Arguments::key_bytes(PyObject* value, KeyUse use) {
  constexpr std::array kNames{"the key", "prefix", "begin", "end"};
  const char* const what = kNames.at(static_cast<size_t>(use));
  if (PyTuple_Check(value)) return view_of_bytes(keep(pack_tuple(value)));
  if (!PyUnicode_Check(value) && !PyBytes_Check(value) && !PyByteArray_Check(value) && !PyMemoryView_Check(value))
    raise_wrong_type(what, "str, bytes or a tuple", value);
  return data(value, what);
}

cantle_key Arguments::key(PyObject* value) {
  const auto with_point = [&](Ref& name, const Ref& coordinates) -> cantle_key {
    const auto bytes = key_bytes(keep(std::move(name)), KeyUse::key);
    const auto at = point(coordinates.get(), "the point");
    return {bytes, at.data(), at.size()};
  };
  if (key_class.is_instance(value)) {
    auto [name, at] = key_class.fields<2>(value);
    return with_point(name, at);
  }
  if (record_class.is_instance(value)) {
    auto [name, contents, version, at] = record_class.fields<4>(value);
    return with_point(name, at);
  }
  return {key_bytes(value, KeyUse::key), nullptr, 0};
}

std::vector<cantle_key> Arguments::keys(PyObject* values) {
  std::vector<cantle_key> result;
  for (PyObject* item : items(values, "keys")) result.push_back(key(item));
  return result;
}

cantle_range Arguments::range(PyObject* value) {
  if (!range_class.is_instance(value)) raise_wrong_type("a scan", "a Range", value);
  // A Range is frozen, so it keeps its fields alive.
  const auto [table, prefix, begin, end, box, limit, reverse, keys_only, cursor] = range_class.fields<9>(value);
  cantle_range result{};
  result.table = text(table.get());
  result.prefix = key_bytes(prefix.get(), KeyUse::prefix);
  result.tuple_prefix = PyTuple_Check(prefix.get());
  result.begin = key_bytes(begin.get(), KeyUse::begin);
  result.end = key_bytes(end.get(), KeyUse::end);
  result.cursor = optional_data(cursor.get(), "cursor");
  result.limit = optional_count(limit.get(), "limit");
  result.reverse = flag(reverse.get());
  result.keys_only = flag(keys_only.get());
  if (box.get() == Py_None) return result;
  std::vector<std::span<const double>> corners;
  for (PyObject* corner : items(box.get(), "box")) corners.push_back(point(corner, "a corner of the box"));
  if (corners.size() != 2 || corners[0].empty() || corners[0].size() != corners[1].size())
    raise_invalid("box must be a low and a high corner of equal length, such as ((5, 47), (15, 55))");
  result.low = corners[0].data();
  result.high = corners[1].data();
  result.dimensions = corners[0].size();
  return result;
}

cantle_op Arguments::op(PyObject* value) {
  if (!op_class.is_instance(value)) raise_wrong_type("an operation", "an Op", value);
  // An Op is frozen, so it keeps its fields alive.
  const auto [kind, table, name, coordinates, operand, number, most, ttl_ms] = op_class.fields<8>(value);
  const auto at = point(coordinates.get(), "the point");
  return {.kind = static_cast<cantle_op_kind>(integer(kind.get(), "the kind")),
          .table = optional_text(table.get(), "the table name"),
          .key = {data(name.get(), "the key"), at.data(), at.size()},
          .value = data(operand.get(), "the value"),
          .number = integer(number.get(), "the number"),
          .most = integer(most.get(), "most"),
          .ttl_ms = integer(ttl_ms.get(), "ttl")};
}

std::vector<cantle_op> Arguments::ops(PyObject* values) {
  const auto given = items(values, "ops");
  std::vector<cantle_op> result;
  result.reserve(given.size());
  for (PyObject* item : given) result.push_back(op(item));
  return result;
}

void Arguments::condition(cantle_options& options, PyObject* exists, PyObject* value, PyObject* version,
                          PyObject* absent) {
  if (absent != Py_None && (value == Py_None || version == Py_None))
    raise_invalid(std::string(value == Py_None ? "if_value" : "if_version") +
                  " must not be None; to write a record that was missing, use put() with if_exists=False, "
                  "and for an unconditional write, leave the argument out");
  const std::array given{exists != Py_None, value != absent, version != absent};
  if (std::ranges::count(given, true) > 1) raise_invalid("give only one condition: existence, a value or a version");
  if (value != absent) {
    options.expect = CANTLE_EXPECT_VALUE;
    options.expected = data(value, "the expected value");
  } else if (version != absent) {
    options.expect = CANTLE_EXPECT_VERSION;
    options.expected = data(version, "the expected version");
  } else if (exists != Py_None) {
    if (!PyBool_Check(exists)) raise_wrong_type("the expected existence", "True or False", exists);
    options.expect = exists == Py_True ? CANTLE_EXPECT_PRESENT : CANTLE_EXPECT_ABSENT;
  }
}

bool flag(PyObject* value) {
  const int truth = run_python([&] { return PyObject_IsTrue(value); });
  if (truth < 0) throw Raised();
  return truth != 0;
}

int64_t integer(PyObject* value, const char* what, int64_t least, int64_t most) {
  if (!PyLong_Check(value)) raise_wrong_type(what, "int", value);
  int overflow = 0;
  const int64_t number = PyLong_AsLongLongAndOverflow(value, &overflow);
  if (overflow != 0 || number < least || number > most)
    raise_invalid(std::string(what) + " must be from " + std::to_string(least) + " to " + std::to_string(most) +
                  ", not " + repr(value));
  return number;
}

uint32_t optional_count(PyObject* value, const char* what) {
  return value == Py_None ? 0 : static_cast<uint32_t>(integer(value, what, 1, UINT32_MAX));
}

double seconds(PyObject* value, const char* what) {
  if (PyBool_Check(value) || (!PyLong_Check(value) && !PyFloat_Check(value))) {
    if (!is_instance(value, timedelta_class)) raise_wrong_type(what, "a number of seconds or a timedelta", value);
    return seconds(Ref(run_python([&] { return PyObject_CallMethod(value, "total_seconds", nullptr); })).get(), what);
  }
  double time = 0;
  if (PyFloat_Check(value)) {
    time = PyFloat_AsDouble(value);
  } else {
    int overflow = 0;
    time = static_cast<double>(PyLong_AsLongLongAndOverflow(value, &overflow));
    if (overflow != 0) time = overflow * static_cast<double>(INT64_MAX);
  }
  if (std::isnan(time) || time < 0) raise_invalid(std::string(what) + " must not be negative, but is " + repr(value));
  return time;
}

int64_t wait_ms(PyObject* value, const char* what) {
  const double time = value == Py_None ? INFINITY : seconds(value, what);
  if (std::isinf(time)) return CANTLE_FOREVER;
  const double milliseconds = std::ceil(time * 1000);
  return milliseconds < static_cast<double>(CANTLE_FOREVER) ? static_cast<int64_t>(milliseconds) : CANTLE_FOREVER - 1;
}

int64_t positive_ms(PyObject* value, const char* what) {
  if (value == Py_None) return 0;
  const int64_t milliseconds = wait_ms(value, what);
  if (milliseconds == 0)
    raise_invalid(std::string(what) + " must be more than 0; use None for the default, or math.inf for no limit");
  return milliseconds;
}

cantle_options options_of(PyObject* timeout, PyObject* level, PyObject* ttl) {
  cantle_options options{};
  options.size = sizeof options;
  options.level = level_of(level);
  options.timeout_ms = positive_ms(timeout, "timeout");
  options.ttl_ms = positive_ms(ttl, "ttl");
  return options;
}

}  // namespace cantle::python
