// The module cantle._native. cantle/_native.pyi declares its functions.

#include <deque>

#include "lib/api/python/native/arguments.h"

namespace cantle::python {
namespace {

struct Exported {
  PyMethodDef definition;
  Exports::Function function;
};

std::deque<Exported>& all_exported() {
  static std::deque<Exported> exported;
  return exported;
}

template <class Function>
PyObject* catching(const Function& function) {
  try {
    return function().release();
  } catch (const Raised&) {
    return nullptr;
  } catch (const std::bad_alloc&) {
    return PyErr_NoMemory();
  }
}

// `self` is the address of the function's Exported.
PyObject* dispatch(PyObject* self, PyObject* const* given, Py_ssize_t count) {
  return catching([&] {
    Arguments in({given, static_cast<size_t>(count)});
    return static_cast<Exported*>(PyLong_AsVoidPtr(self))->function(in);
  });
}

Ref create_module() {
  static PyModuleDef definition{PyModuleDef_HEAD_INIT, "cantle._native", nullptr, -1, {}, {}, {}, {}, {}};
  Ref module(PyModule_Create(&definition));
  for (auto& exported : all_exported()) {
    const Ref function(PyCFunction_NewEx(&exported.definition, Ref(PyLong_FromVoidPtr(&exported)).get(), nullptr));
    if (PyModule_AddObjectRef(module.get(), exported.definition.ml_name, function.get()) != 0) throw Raised();
  }
  return module;
}

Ref bind_globals(Arguments&) {
  Global::bind_all();
  return none();
}

Ref library_version(Arguments&) { return new_str(cantle_version()); }

Ref to_seconds(Arguments& in) {
  const auto [value, what] = in.take<2>();
  return new_float(value == Py_None ? INFINITY : seconds(value, in.text(what)));
}

Ref to_bytes(Arguments& in) {
  const auto [value, what] = in.take<2>();
  return new_bytes(in.optional_data(value, in.text(what)));
}

Ref to_list(Arguments& in) {
  const auto [values, what] = in.take<2>();
  return new_list(in.items(values, in.text(what)), Ref::borrow);
}

const Exports kModuleExports{{"bind", bind_globals},
                             {"library_version", library_version},
                             {"to_seconds", to_seconds},
                             {"to_bytes", to_bytes},
                             {"to_list", to_list}};

}  // namespace

Exports::Exports(std::initializer_list<std::pair<const char*, Function>> functions) {
  const auto entry = reinterpret_cast<PyCFunction>(reinterpret_cast<void (*)()>(dispatch));
  for (const auto& [name, function] : functions)
    all_exported().push_back({{name, entry, METH_FASTCALL, nullptr}, function});
}

}  // namespace cantle::python

// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): CPython looks for this name.
PyMODINIT_FUNC PyInit__native() { return cantle::python::catching(cantle::python::create_module); }
