// Creates cantle.Op objects. Their arguments are checked here, so that an error points to the line that made the Op.

#include "lib/api/python/native/results.h"

namespace cantle::python {

Dataclass op_class("cantle._op", "Op");

namespace {

Ref make_op(const cantle_op& op, Ref table, Ref value) {
  return op_class.make({new_int(op.kind), std::move(table), new_bytes(op.key.name), new_point(op.key), std::move(value),
                        new_int(op.number), new_int(op.most), new_int(op.ttl_ms)});
}

cantle_op keyed_op(Arguments& in, cantle_op_kind kind, PyObject* table, PyObject* key) {
  cantle_op op{};
  op.kind = kind;
  op.table = in.text(table);
  op.key = in.key(key);
  return op;
}

template <cantle_op_kind Kind>
Ref op_with_key(Arguments& in) {
  const auto [table, key] = in.take<2>();
  return new_op(keyed_op(in, Kind, table, key));
}

template <cantle_op_kind Kind>
Ref op_with_value(Arguments& in) {
  const auto [table, key, value, ttl] = in.take<4>();
  auto op = keyed_op(in, Kind, table, key);
  op.value = in.data(value, "the value");
  op.ttl_ms = positive_ms(ttl, "ttl");
  return make_op(op, Ref::borrow(table), PyBytes_CheckExact(value) ? Ref::borrow(value) : new_bytes(op.value));
}

Ref op_increment(Arguments& in) {
  const auto [table, key, by, ttl] = in.take<4>();
  auto op = keyed_op(in, CANTLE_OP_INCREMENT, table, key);
  op.number = integer(by, "by");
  op.ttl_ms = positive_ms(ttl, "ttl");
  return new_op(op);
}

Ref op_head(Arguments& in) {
  const auto [table, key, size] = in.take<3>();
  auto op = keyed_op(in, CANTLE_OP_HEAD, table, key);
  op.number = integer(size, "size", 0);
  return new_op(op);
}

Ref op_check(Arguments& in) {
  const auto [table, key, exists, value, version] = in.take<5>();
  cantle_options condition{};
  in.condition(condition, exists, value, version, Py_None);
  if (condition.expect == CANTLE_EXPECT_NOTHING) raise_invalid("a check needs one of exists, value and version");
  // Both enumerations have the order absent, present, value, version.
  auto op = keyed_op(in, CANTLE_OP_CHECK_ABSENT + (condition.expect - CANTLE_EXPECT_ABSENT), table, key);
  op.value = condition.expected;
  return new_op(op);
}

Ref op_check_number(Arguments& in) {
  const auto [table, key, least, most] = in.take<4>();
  auto op = keyed_op(in, CANTLE_OP_CHECK_NUMBER, table, key);
  op.number = integer(least, "least");
  op.most = integer(most, "most");
  return new_op(op);
}

Ref op_unchanged(Arguments& in) {
  const auto [stamp] = in.take<1>();
  cantle_op op{};
  op.kind = CANTLE_OP_CHECK_UNCHANGED;
  op.value = in.data(stamp, "stamp");
  return new_op(op);
}

Ref op_is_check(Arguments& in) {
  const auto [op] = in.take<1>();
  const auto kind = in.op(op).kind;
  return new_bool(kind >= CANTLE_OP_CHECK_ABSENT && kind <= CANTLE_OP_CHECK_UNCHANGED);
}

const Exports kOpExports{{"op_put", op_with_value<CANTLE_OP_PUT>},
                         {"op_put_keep_ttl", op_with_value<CANTLE_OP_PUT_KEEP_TTL>},
                         {"op_append", op_with_value<CANTLE_OP_APPEND>},
                         {"op_delete", op_with_key<CANTLE_OP_DELETE>},
                         {"op_get", op_with_key<CANTLE_OP_GET>},
                         {"op_increment", op_increment},
                         {"op_head", op_head},
                         {"op_check", op_check},
                         {"op_check_number", op_check_number},
                         {"op_unchanged", op_unchanged},
                         {"op_is_check", op_is_check}};

}  // namespace

Ref new_op(const cantle_op& op) {
  const auto table = cantle_text(op.table);
  return make_op(op,
                 op.table != nullptr
                     ? Ref(PyUnicode_DecodeUTF8(table.data, static_cast<Py_ssize_t>(table.size), "surrogateescape"))
                     : none(),
                 new_bytes(op.value));
}

}  // namespace cantle::python
