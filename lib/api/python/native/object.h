// Ownership of Python objects and of the library's handles, and the errors of the extension module cantle._native.
//
// The module uses only the limited API of CPython 3.10, so one binary works with every later version.
// A function reports an error by setting the Python exception and throwing Raised.
// Threads: the caller holds the GIL.
#pragma once

#define Py_LIMITED_API 0x030A0000  // NOLINT(readability-identifier-naming)
#include <Python.h>
#include <cxxabi.h>
#include <unistd.h>

#include <array>
#include <initializer_list>

#include <string>
#include <typeinfo>
#include <utility>
#include <vector>

#include "lib/api/cantle.h"

namespace cantle::python {

struct Raised {};

// An owned reference. Plain PyObject pointers are borrowed.
class Ref {
 public:
  Ref() = default;
  // Takes the result of a CPython function that returns a new reference, or null after an error.
  explicit Ref(PyObject* created) : object_(created) {
    if (created == nullptr) throw Raised();
  }
  static Ref borrow(PyObject* object) {
    Py_INCREF(object);
    return Ref(object);
  }
  Ref(Ref&& other) noexcept : object_(other.release()) {}
  Ref& operator=(Ref&& other) noexcept {
    std::swap(object_, other.object_);
    return *this;
  }
  ~Ref() { Py_XDECREF(object_); }

  PyObject* get() const { return object_; }
  PyObject* release() { return std::exchange(object_, nullptr); }

 private:
  PyObject* object_ = nullptr;
};

[[noreturn]] void raise_type_error(const std::string& message);
// TypeError: "the key must be str or bytes, not int".
[[noreturn]] void raise_wrong_type(const char* what, const char* expected, PyObject* value);
// Returns the cantle.Error for a code of the library.
Ref error_for(cantle_code code, const std::string& message);
[[noreturn]] void raise(const Ref& exception);
[[noreturn]] void raise_invalid(const std::string& message);
std::string repr(PyObject* value);

// Wraps a call that may take the GIL or run Python code. At exit, CPython ends a daemon thread there by unwinding its
// stack, which would release references without the GIL. The thread sleeps instead, as it does from Python 3.14 on.
// That unwinding has no exception object, so the runtime binds the handler's reference to null.
template <class Function>
[[gnu::no_sanitize("null")]] auto run_python(const Function& function) {
  try {
    return function();
  } catch (const abi::__forced_unwind&) {
    for (;;) pause();
  }
}

// For calls that block or take long; `function` must not throw. Quick calls keep the GIL, because getting it back from
// a busy thread takes 5 ms.
template <class Function>
auto without_gil(const Function& function) {
  PyThreadState* const thread = PyEval_SaveThread();
  const auto result = function();
  run_python([&] { PyEval_RestoreThread(thread); });
  return result;
}

// Wraps a new handle of the library in an object that frees it: own<cantle_watch_free>(cantle_watch_open(...)).
template <auto Free, class T>
Ref own(T* created) {
  if (created == nullptr) return Ref(PyErr_NoMemory());
  PyObject* const capsule = PyCapsule_New(created, typeid(T*).name(), [](PyObject* dying) {
    Free(static_cast<T*>(PyCapsule_GetPointer(dying, typeid(T*).name())));
  });
  if (capsule == nullptr) Free(created);
  return Ref(capsule);
}

// An exception can drop a future before anybody has waited for it.
inline void cancel_and_free(cantle_future* dropped) {
  cantle_future_cancel(dropped);
  cantle_future_free(dropped);
}
inline Ref future(cantle_future* created) { return own<cancel_and_free>(created); }

// The reverse of own(). None becomes NULL, which the library reports as an invalid argument.
template <class T>
T* handle(PyObject* object) {
  if (object == Py_None) return nullptr;
  void* const pointer = PyCapsule_GetPointer(object, typeid(T*).name());
  if (pointer == nullptr) throw Raised();
  return static_cast<T*>(pointer);
}

inline Ref none() { return Ref::borrow(Py_None); }
inline Ref new_bool(bool value) { return Ref::borrow(value ? Py_True : Py_False); }
inline Ref new_int(int64_t value) { return Ref(PyLong_FromLongLong(value)); }
inline Ref new_float(double value) { return Ref(PyFloat_FromDouble(value)); }
inline Ref new_str(const char* text) { return Ref(PyUnicode_FromString(text)); }
inline Ref new_bytes(cantle_bytes bytes) {
  return Ref(PyBytes_FromStringAndSize(bytes.data, static_cast<Py_ssize_t>(bytes.size)));
}

template <class... Items>
Ref new_tuple(const Items&... items) {
  return Ref(PyTuple_Pack(sizeof...(items), items.get()...));
}

template <class Items, class Convert>
Ref new_list(const Items& items, const Convert& convert) {
  // It grows by appending, because a collection can run Python code, which must not find a list with empty slots.
  Ref list(PyList_New(0));
  for (const auto& item : items)
    if (PyList_Append(list.get(), convert(item).get()) != 0) throw Raised();
  return list;
}

// An attribute of one of the package's modules. Define it at namespace scope; cantle/__init__.py binds all of them.
class Global {
 public:
  Global(const char* module, const char* name);
  Global(const Global&) = delete;
  Global& operator=(const Global&) = delete;
  virtual ~Global() = default;
  // Raises ImportError for a second copy of the modules, because all interpreters of a process share these objects.
  static void bind_all();

  PyObject* get() const { return object_; }
  template <class... Arguments>
  Ref operator()(const Arguments&... arguments) const {
    return Ref(run_python([&] { return PyObject_CallFunctionObjArgs(object_, arguments.get()..., nullptr); }));
  }

 protected:
  virtual void bind();

 private:
  Ref look_up() const;

  const char* module_;
  const char* name_;
  PyObject* object_ = nullptr;  // never released
};

// A dataclass with slots. Fields are accessed through their descriptors, which is several times faster than __init__.
class Dataclass final : public Global {
 public:
  using Global::Global;

  bool is_instance(PyObject* object) const { return PyObject_TypeCheck(object, type()) != 0; }
  // Takes a value for each field, in the order of their definition.
  Ref make(std::initializer_list<Ref> values) const;
  // The first N fields of an instance.
  template <size_t N>
  std::array<Ref, N> fields(PyObject* object) const {
    std::array<Ref, N> values;
    for (size_t i = 0; i < N; ++i) values[i] = Ref(get_(slots_.at(i), object, nullptr));
    return values;
  }

 private:
  void bind() override;
  PyTypeObject* type() const { return reinterpret_cast<PyTypeObject*>(get()); }

  std::vector<PyObject*> slots_;  // the class owns them
  descrgetfunc get_ = nullptr;
  descrsetfunc set_ = nullptr;
};

}  // namespace cantle::python
