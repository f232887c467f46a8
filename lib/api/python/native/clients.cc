// Opens and closes clients, and makes their requests about tables.

#include <algorithm>
#include <chrono>

#include "lib/api/python/native/arguments.h"

namespace cantle::python {
namespace {

constexpr std::chrono::seconds kExitWait{2};

// The GIL protects both lists. They are never destroyed, because a daemon thread may outlive static objects.
auto& open_clients = *new std::vector<cantle_client*>;
auto& closing_clients = *new std::vector<cantle_future*>;

void start_closing(cantle_client* client) {
  std::erase_if(closing_clients, [](cantle_future* closing) {
    const bool closed = cantle_future_wait(closing, 0) != nullptr;
    if (closed) cantle_future_free(closing);
    return closed;
  });
  if (!cantle_inherited(client)) closing_clients.push_back(cantle_close(client));
}

void free_client(cantle_client* client) {
  std::erase(open_clients, client);
  start_closing(client);
  cantle_client_free(client);
}

// Releases the locks that are still held. It runs after the interpreter has finished, so exit handlers and finalizers
// can still use their clients and locks.
void close_clients_at_exit() {
  const auto deadline = std::chrono::steady_clock::now() + kExitWait;
  for (cantle_client* client : open_clients) start_closing(client);
  for (cantle_future* closing : closing_clients)
    cantle_future_wait(
        closing, std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()).count());
}

Ref open_client(Arguments& in) {
  // CPython has room for only 32 such functions.
  [[maybe_unused]] static const bool registered =
      Py_AtExit(close_clients_at_exit) == 0 || std::atexit(close_clients_at_exit) == 0;
  const auto [endpoints, token, tls_ca, tls_cert, tls_key, timeout, max_pending, stored] = in.take<8>();
  cantle_client_options options{};
  options.size = sizeof options;
  options.endpoints = in.text(endpoints, "endpoints");
  options.token = in.optional_text(token, "token");
  options.tls_ca = in.optional_text(tls_ca, "tls_ca");
  options.tls_cert = in.optional_text(tls_cert, "tls_cert");
  options.tls_key = in.optional_text(tls_key, "tls_key");
  options.timeout_ms = positive_ms(timeout, "timeout");
  options.max_pending = integer(max_pending, "max_pending", 1);
  options.stored = flag(stored);
  cantle_client* const client = without_gil([&] { return cantle_open(&options); });
  Ref owner = own<free_client>(client);
  const char* message = nullptr;
  if (const auto code = cantle_open_error(client, &message)) raise(error_for(code, message));
  open_clients.push_back(client);
  return owner;
}

cantle_client* only_client(Arguments& in) { return handle<cantle_client>(in.take<1>()[0]); }

Ref inherited(Arguments& in) { return new_bool(cantle_inherited(only_client(in))); }
Ref connect_client(Arguments& in) { return future(cantle_connect(only_client(in))); }
Ref close_client(Arguments& in) { return future(cantle_close(only_client(in))); }

Ref reload_tls(Arguments& in) {
  cantle_client* const client = only_client(in);
  return future(without_gil([&] { return cantle_reload_tls(client); }));
}

Ref create_table(Arguments& in) {
  const auto [client, name, keyspace, replication, replicas, buckets, settings, timeout] = in.take<8>();
  std::vector<const char*> words;
  for (PyObject* setting : in.items(settings, "options")) words.push_back(in.text(setting, "a table option"));
  cantle_table_options options{};
  options.size = sizeof options;
  options.keyspace = in.optional_text(keyspace, "keyspace");
  options.replication = in.optional_text(replication, "replication");
  options.options = words.data();
  options.option_count = words.size();
  options.replicas = optional_count(replicas, "replicas");
  options.buckets = optional_count(buckets, "buckets");
  options.timeout_ms = positive_ms(timeout, "timeout");
  return future(cantle_create_table(handle<cantle_client>(client), in.text(name), &options));
}

Ref drop_table(Arguments& in) {
  const auto [client, name, timeout] = in.take<3>();
  return future(cantle_drop_table(handle<cantle_client>(client), in.text(name), positive_ms(timeout, "timeout")));
}

Ref list_tables(Arguments& in) {
  const auto [client, timeout] = in.take<2>();
  return future(cantle_list_tables(handle<cantle_client>(client), positive_ms(timeout, "timeout")));
}

const Exports kClientExports{{"open_client", open_client}, {"inherited", inherited},    {"connect", connect_client},
                             {"close", close_client},      {"reload_tls", reload_tls},  {"create_table", create_table},
                             {"drop_table", drop_table},   {"list_tables", list_tables}};

}  // namespace
}  // namespace cantle::python
