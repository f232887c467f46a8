#include "lib/api/python/native/object.h"

#include "lib/api/option_names.h"

namespace cantle::python {
namespace {

std::vector<Global*>& all_globals() {
  static std::vector<Global*> globals;
  return globals;
}

Global error_factory("cantle._errors", "error_for");
Global wrong_type_factory("cantle._errors", "wrong_type");

}  // namespace

void raise_type_error(const std::string& message) {
  PyErr_SetString(PyExc_TypeError, message.c_str());
  throw Raised();
}

void raise_wrong_type(const char* what, const char* expected, PyObject* value) {
  raise(wrong_type_factory(new_str(what), new_str(expected), Ref::borrow(value)));
}

Ref error_for(cantle_code code, const std::string& message) {
  const auto text = api::translate_options(message, api::Interface::c, api::Interface::python);
  return error_factory(new_int(code), new_bytes({text.data(), text.size()}));
}

void raise(const Ref& exception) {
  PyErr_SetObject(reinterpret_cast<PyObject*>(Py_TYPE(exception.get())), exception.get());
  throw Raised();
}

void raise_invalid(const std::string& message) { raise(error_for(CANTLE_INVALID, message)); }

std::string repr(PyObject* value) {
  const Ref text(run_python([&] { return PyObject_Repr(value); }));
  const char* const utf8 = PyUnicode_AsUTF8AndSize(text.get(), nullptr);
  if (utf8 == nullptr) throw Raised();
  return utf8;
}

Global::Global(const char* module, const char* name) : module_(module), name_(name) { all_globals().push_back(this); }

void Global::bind_all() {
  for (const Global* global : all_globals()) {
    if (global->object_ == nullptr || global->look_up().get() == global->object_) continue;
    PyErr_SetString(PyExc_ImportError,
                    "cantle is already imported in this process, and cannot be imported a second time; use it in only "
                    "one interpreter, and keep its modules in sys.modules");
    throw Raised();
  }
  for (Global* global : all_globals())
    if (global->object_ == nullptr) global->bind();
}

Ref Global::look_up() const { return Ref(PyObject_GetAttrString(Ref(PyImport_ImportModule(module_)).get(), name_)); }

void Global::bind() { object_ = look_up().release(); }

void Dataclass::bind() {
  Global::bind();
  const Ref names(PySequence_Tuple(Ref(PyObject_GetAttrString(get(), "__dataclass_fields__")).get()));
  for (Py_ssize_t i = 0; i < PyTuple_Size(names.get()); ++i) {
    const Ref slot(PyObject_GetAttr(get(), PyTuple_GetItem(names.get(), i)));
    if (!Py_IS_TYPE(slot.get(), &PyMemberDescr_Type)) raise_type_error(repr(get()) + " needs slots=True");
    slots_.push_back(slot.get());
  }
  get_ = reinterpret_cast<descrgetfunc>(PyType_GetSlot(&PyMemberDescr_Type, Py_tp_descr_get));
  set_ = reinterpret_cast<descrsetfunc>(PyType_GetSlot(&PyMemberDescr_Type, Py_tp_descr_set));
}

Ref Dataclass::make(std::initializer_list<Ref> values) const {
  if (values.size() != slots_.size()) raise_type_error("wrong number of fields for " + repr(get()));
  // Before Python 3.12, an allocation can start a collection, which runs finalizers.
  Ref object(run_python([&] { return PyType_GenericAlloc(type(), 0); }));
  auto slot = slots_.begin();
  for (const Ref& value : values)
    if (set_(*slot++, object.get(), value.get()) != 0) throw Raised();
  return object;
}

}  // namespace cantle::python
