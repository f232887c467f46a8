#include "lib/api/python/native/results.h"

namespace cantle::python {

Dataclass record_class("cantle._types", "Record");

namespace {

Dataclass event_class("cantle._types", "Event");
Dataclass page_class("cantle._types", "Page");
Dataclass token_page_class("cantle._types", "TokenPage");
Dataclass table_class("cantle._types", "Table");
Dataclass executed_class("cantle._types", "Executed");
Global event_types("cantle._types", "EVENT_TYPES");

Ref optional_seconds(int64_t milliseconds) {
  return milliseconds != 0 ? new_float(static_cast<double>(milliseconds) / 1000) : none();
}

// `more` are the fields of a subclass.
template <class... More>
Ref make_record(const Dataclass& type, const cantle_record& record, More... more) {
  return type.make({new_bytes(record.key.name), new_bytes(record.value), new_str(record.version), new_point(record.key),
                    optional_seconds(record.expires_ms), new_int(static_cast<int64_t>(record.length)),
                    std::move(more)...});
}

Ref new_event(const cantle_record& record) {
  return make_record(event_class, record, Ref(PySequence_GetItem(event_types.get(), record.state)));
}

Ref new_page(const cantle_page& page) {
  return page_class.make({new_records(page.records, page.record_count), new_bytes(page.cursor)});
}

Ref new_table(const cantle_table& table) {
  return table_class.make({new_str(table.name), new_str(table.replication), new_str(table.keyspace),
                           new_int(static_cast<int64_t>(table.partitions)), optional_seconds(table.ttl_ms)});
}

Ref records_of(const cantle_result& result) { return new_records(result.records, result.record_count); }

Ref as_none(Arguments& in) {
  successful_result(in);
  return none();
}

Ref as_code(Arguments& in) { return new_int(ready_result(in).code); }
Ref as_number(Arguments& in) { return new_int(successful_result(in).number); }
Ref as_bool(Arguments& in) { return new_bool(successful_result(in).number != 0); }
Ref as_version(Arguments& in) { return new_str(successful_result(in).version); }
Ref as_records(Arguments& in) { return records_of(successful_result(in)); }

Ref as_record(Arguments& in) {
  return ready_result(in).code == CANTLE_NOT_FOUND ? none() : new_record(successful_result(in).records[0]);
}

Ref as_versions(Arguments& in) {
  const auto& result = successful_result(in);
  return new_list(std::span(result.records, result.record_count),
                  [](const cantle_record& written) { return new_str(written.version); });
}

Ref as_page(Arguments& in) {
  const auto& result = successful_result(in);
  return new_page({result.records, result.record_count, result.cursor});
}

Ref as_token_page(Arguments& in) {
  const auto& result = successful_result(in);
  const std::string token(result.cursor.data, result.cursor.size);
  return token_page_class.make({records_of(result), token.empty() ? none() : new_str(token.c_str())});
}

Ref as_scanned(Arguments& in) {
  const auto& result = successful_result(in);
  return new_tuple(records_of(result), new_bool(result.number != 0));
}

Ref as_tables(Arguments& in) {
  const auto& result = successful_result(in);
  return new_list(std::span(result.tables, result.table_count), new_table);
}

Ref as_changes(Arguments& in) {
  const auto& result = successful_result(in);
  return new_tuple(new_list(std::span(result.records, result.record_count), new_event), new_bytes(result.cursor),
                   new_bool(result.synced));
}

[[noreturn]] void raise_failed_check(const cantle_result& result) {
  const Ref error = error_for(result.code, result.message);
  const auto set = [&](const char* name, const Ref& value) {
    if (PyObject_SetAttrString(error.get(), name, value.get()) != 0) throw Raised();
  };
  set("index", result.number >= 0 ? new_int(result.number) : none());
  set("current", result.record_count != 0 ? new_record(result.records[0]) : none());
  set("retry", new_bytes(result.retry));
  raise(error);
}

Ref as_executed(Arguments& in) {
  if (const auto& failed = ready_result(in); failed.code == CANTLE_CONDITION_FAILED) raise_failed_check(failed);
  const auto& result = successful_result(in);
  return executed_class.make({records_of(result), new_list(std::span(result.numbers, result.number_count), new_int),
                              new_list(std::span(result.pages, result.page_count), new_page), new_bytes(result.stamp),
                              new_bool(result.results_lost)});
}

const Exports kResultExports{{"as_none", as_none},       {"as_code", as_code},
                             {"as_number", as_number},   {"as_bool", as_bool},
                             {"as_version", as_version}, {"as_versions", as_versions},
                             {"as_record", as_record},   {"as_records", as_records},
                             {"as_page", as_page},       {"as_token_page", as_token_page},
                             {"as_scanned", as_scanned}, {"as_tables", as_tables},
                             {"as_changes", as_changes}, {"as_executed", as_executed}};

}  // namespace

const cantle_result& ready_result(Arguments& in) {
  const auto [pending] = in.take<1>();
  const cantle_result* const result = cantle_future_wait(handle<cantle_future>(pending), 0);
  if (result == nullptr) raise_invalid("the request has not finished; wait for it first");
  return *result;
}

const cantle_result& successful_result(Arguments& in) {
  const auto& result = ready_result(in);
  if (result.code != CANTLE_OK) raise(error_for(result.code, result.message));
  return result;
}

Ref new_point(const cantle_key& key) {
  if (key.dimensions == 0) return Ref(PyTuple_New(0));
  return Ref(PyList_AsTuple(new_list(std::span(key.point, key.dimensions), new_float).get()));
}

Ref new_record(const cantle_record& record) {
  return record.state == CANTLE_RECORD_PRESENT ? make_record(record_class, record) : none();
}

Ref new_records(const cantle_record* records, size_t count) { return new_list(std::span(records, count), new_record); }

}  // namespace cantle::python
