// Converts the arguments of one call from Python, and adds functions to the module.
//
//   Ref get(Arguments& in) {
//     const auto [client, table, key] = in.take<3>();
//     return future(cantle_get(handle<cantle_client>(client), in.text(table), in.key(key), nullptr));
//   }
//   const Exports kExports{{"get", get}};
//
// `what` names the argument in an error message.
#pragma once

#include <span>

#include "lib/api/python/native/object.h"

namespace cantle::python {

enum class KeyUse : uint8_t { key, prefix, begin, end };

// Ownership: the pointers in a converted value are valid while this object and the converted Python object live.
class Arguments {
 public:
  explicit Arguments(std::span<PyObject* const> given = {}) : given_(given) {}

  template <size_t N>
  std::array<PyObject*, N> take() const {
    if (given_.size() != N) raise_type_error("the function takes " + std::to_string(N) + " arguments");
    std::array<PyObject*, N> taken{};
    for (size_t i = 0; i < N; ++i) taken[i] = given_[i];
    return taken;
  }

  // str as UTF-8, bytes, bytearray or memoryview.
  cantle_bytes data(PyObject* value, const char* what);
  cantle_bytes optional_data(PyObject* value, const char* what);
  // A str without NUL characters.
  const char* text(PyObject* value, const char* what = "the table name");
  const char* optional_text(PyObject* value, const char* what);
  // Any iterable but text or bytes.
  std::vector<PyObject*> items(PyObject* values, const char* what);

  // Every key, prefix and bound passes through this function.
  cantle_bytes key_bytes(PyObject* value, KeyUse use);
  // Also takes a Key or a Record.
  cantle_key key(PyObject* value);
  std::vector<cantle_key> keys(PyObject* values);
  cantle_range range(PyObject* value);
  cantle_op op(PyObject* value);
  std::vector<cantle_op> ops(PyObject* values);
  // Sets options.expect and options.expected. `absent` is the value of an argument that was not given.
  void condition(cantle_options& options, PyObject* exists, PyObject* value, PyObject* version, PyObject* absent);

  PyObject* keep(Ref object) { return kept_.emplace_back(std::move(object)).get(); }

 private:
  std::span<const double> point(PyObject* value, const char* what);

  std::span<PyObject* const> given_;
  std::vector<Ref> kept_;
  std::vector<std::vector<double>> points_;
};

bool flag(PyObject* value);
int64_t integer(PyObject* value, const char* what, int64_t least = INT64_MIN, int64_t most = INT64_MAX);
// From 1 to UINT32_MAX, or 0 for None.
uint32_t optional_count(PyObject* value, const char* what);
// A number or a timedelta. It may be 0 or infinite.
double seconds(PyObject* value, const char* what);
// None means without limit.
int64_t wait_ms(PyObject* value, const char* what);
// None selects the default. That is 0 in C, so a time that was computed as 0 is refused.
int64_t positive_ms(PyObject* value, const char* what);
cantle_options options_of(PyObject* timeout, PyObject* level = Py_None, PyObject* ttl = Py_None);

// Define one at namespace scope in each source file. The functions take positional arguments only.
struct Exports {
  using Function = Ref (*)(Arguments&);
  Exports(std::initializer_list<std::pair<const char*, Function>> functions);
};

}  // namespace cantle::python
