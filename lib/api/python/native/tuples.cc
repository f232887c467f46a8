#include "lib/api/python/native/tuples.h"

#include <memory>
#include <new>
#include <span>

#include "lib/api/python/native/arguments.h"
#include "lib/api/tuple/codec.h"

namespace cantle::python {
namespace {

Global uuid_class("uuid", "UUID");
Global float32_class("cantle._types", "Float32");

using TupleResult = std::unique_ptr<cantle_tuple, decltype(&cantle_tuple_free)>;

TupleResult checked_tuple(cantle_tuple* created) {
  TupleResult result(created, cantle_tuple_free);
  if (!result) throw std::bad_alloc();
  if (result->code != CANTLE_OK) raise(error_for(result->code, result->message));
  return result;
}

bool has_type(PyObject* value, const Global& type) {
  return PyObject_TypeCheck(value, reinterpret_cast<PyTypeObject*>(type.get())) != 0;
}

template <class... Values>
Ref call_method(PyObject* object, const char* name, const char* format, Values... values) {
  return Ref(run_python([&] { return PyObject_CallMethod(object, name, format, values...); }));
}

// The elements of a Python tuple, and the memory that they point to.
class ElementList {
 public:
  std::span<const cantle_element> convert(PyObject* tuple, size_t depth) {
    if (depth > api::kTupleDepthMax)
      raise_invalid("tuples are nested more than " + std::to_string(api::kTupleDepthMax) + " deep");
    std::vector<cantle_element> elements(PyTuple_Size(tuple));
    for (Py_ssize_t i = 0; auto& element : elements) set(element, PyTuple_GetItem(tuple, i++), depth);
    return lists_.emplace_back(std::move(elements));
  }

 private:
  void set(cantle_element& element, PyObject* value, size_t depth) {
    if (PyUnicode_Check(value) || PyBytes_Check(value) || PyByteArray_Check(value) || PyMemoryView_Check(value)) {
      element.type = PyUnicode_Check(value) ? CANTLE_ELEMENT_TEXT : CANTLE_ELEMENT_BYTES;
      element.bytes = kept_.data(value, "an element");
    } else if (PyLong_Check(value)) {
      set_integer(element, value);
    } else if (PyFloat_Check(value)) {
      element.type = has_type(value, float32_class) ? CANTLE_ELEMENT_FLOAT : CANTLE_ELEMENT_DOUBLE;
      element.real = PyFloat_AsDouble(value);
    } else if (PyTuple_Check(value)) {
      const auto nested = convert(value, depth + 1);
      element = {CANTLE_ELEMENT_TUPLE, 0, 0, {}, nested.data(), nested.size()};
    } else if (has_type(value, uuid_class)) {
      element.type = CANTLE_ELEMENT_UUID;
      element.bytes = keep_bytes(Ref(run_python([&] { return PyObject_GetAttrString(value, "bytes"); })));
    } else if (value != Py_None) {
      raise_wrong_type("an element of a tuple key", "None, bytes, str, int, float, bool, UUID or tuple", value);
    }
  }

  void set_integer(cantle_element& element, PyObject* value) {
    int overflow = 0;
    element.integer = PyLong_AsLongLongAndOverflow(value, &overflow);
    element.type = PyBool_Check(value) ? CANTLE_ELEMENT_BOOL : CANTLE_ELEMENT_INTEGER;
    if (overflow == 0) return;
    const Ref magnitude(run_python([&] { return PyNumber_Absolute(value); }));
    const int64_t bits = integer(call_method(magnitude.get(), "bit_length", nullptr).get(), "the length");
    element.type = CANTLE_ELEMENT_BIG_INTEGER;
    element.integer = overflow;
    element.bytes = keep_bytes(call_method(magnitude.get(), "to_bytes", "Os", new_int((bits + 7) / 8).get(), "big"));
  }

  cantle_bytes keep_bytes(Ref bytes) { return kept_.data(kept_.keep(std::move(bytes)), "an element"); }

  Arguments kept_;
  std::vector<std::vector<cantle_element>> lists_;
};

Ref new_elements(const cantle_element* elements, size_t count);

Ref new_big_integer(const cantle_element& element) {
  auto magnitude =
      call_method(reinterpret_cast<PyObject*>(&PyLong_Type), "from_bytes", "Os", new_bytes(element.bytes).get(), "big");
  return element.integer < 0 ? Ref(PyNumber_Negative(magnitude.get())) : std::move(magnitude);
}

Ref new_element(const cantle_element& element) {
  switch (element.type) {
    case CANTLE_ELEMENT_BYTES: return new_bytes(element.bytes);
    case CANTLE_ELEMENT_TEXT:
      return Ref(PyUnicode_FromStringAndSize(element.bytes.data, static_cast<Py_ssize_t>(element.bytes.size)));
    case CANTLE_ELEMENT_TUPLE: return new_elements(element.elements, element.count);
    case CANTLE_ELEMENT_INTEGER: return new_int(element.integer);
    case CANTLE_ELEMENT_BIG_INTEGER: return new_big_integer(element);
    case CANTLE_ELEMENT_FLOAT: return float32_class(new_float(element.real));
    case CANTLE_ELEMENT_DOUBLE: return new_float(element.real);
    case CANTLE_ELEMENT_BOOL: return new_bool(element.integer != 0);
    case CANTLE_ELEMENT_UUID: return uuid_class(none(), new_bytes(element.bytes));
    default: return none();
  }
}

Ref new_elements(const cantle_element* elements, size_t count) {
  return Ref(PyList_AsTuple(new_list(std::span(elements, count), new_element).get()));
}

Ref pack(Arguments& in) {
  const auto [elements] = in.take<1>();
  if (!PyTuple_Check(elements)) raise_wrong_type("the argument of pack()", "a tuple", elements);
  return pack_tuple(elements);
}

Ref unpack(Arguments& in) { return unpack_tuple(in.data(in.take<1>()[0], "the key")); }

const Exports kTupleExports{{"pack", pack}, {"unpack", unpack}};

}  // namespace

Ref pack_tuple(PyObject* value) {
  ElementList list;
  const auto elements = list.convert(value, 0);
  return new_bytes(checked_tuple(cantle_pack(elements.data(), elements.size()))->packed);
}

Ref unpack_tuple(cantle_bytes key) {
  const auto tuple = checked_tuple(cantle_unpack(key));
  return new_elements(tuple->elements, tuple->count);
}

}  // namespace cantle::python
