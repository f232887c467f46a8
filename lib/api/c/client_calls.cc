// Opening and closing a cantle_client, and its requests about tables.

#include "lib/api/c/handles.h"
#include "lib/client/transport/connections.h"
#include "lib/common/base/version.h"

namespace cantle::capi {

extern "C" {

const char* cantle_version(void) { return CANTLE_VERSION; }

cantle_client* cantle_open(const cantle_client_options* options) {
  return new_handle<cantle_client>([&](cantle_client& client) {
    const auto given = or_defaults(options);
    ClientOptions settings{.endpoints = {&required(given.endpoints, "the option endpoints")},
                           .token = text_of(given.token),
                           .tls = {text_of(given.tls_ca), text_of(given.tls_cert), text_of(given.tls_key)}};
    client.timeout = settings.timeout = duration_of(given.timeout_ms, "the timeout").value_or(settings.timeout);
    if (given.max_pending != 0) settings.max_pending = given.max_pending;
    client.thread = api::IoThread::open(settings).value();
    if (given.stored)
      client.thread->post([](api::Session& session) { session.internal().connections().allow_stored_reads(); });
  });
}

cantle_code cantle_open_error(const cantle_client* client, const char** message) {
  const Error* error = client != nullptr && client->error ? &*client->error : nullptr;
  if (message != nullptr) *message = error != nullptr ? error->message.c_str() : client ? "" : "the client is NULL";
  if (client == nullptr) return CANTLE_INVALID;
  return error != nullptr ? static_cast<cantle_code>(error->code) : CANTLE_OK;
}

bool cantle_inherited(const cantle_client* client) { return client != nullptr && client->inherited(); }

cantle_future* cantle_connect(cantle_client* client) {
  return new_future(
      [&](const Complete& done) { usable(client).thread->request<std::monostate>(done, &api::Session::connect); });
}

cantle_future* cantle_reload_tls(cantle_client* client) {
  return new_future([&](const Complete& done) { done(usable(client).thread->reload_tls()); });
}

cantle_future* cantle_close(cantle_client* client) {
  return new_future([&](const Complete& done) {
    const auto& thread = required(client, cantle_client::kName).thread;
    thread ? thread->close_async([done] { done.succeed(); }) : done.succeed();
  });
}

void cantle_client_free(cantle_client* client) {
  free_handle(client, [](const cantle_client& open) { open.thread->close_async(nullptr); });
}

cantle_future* cantle_create_table(cantle_client* client, const char* name, const cantle_table_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    const auto given = or_defaults(options);
    TableOptions table{.keyspace = text_of(given.keyspace),
                       .replication = text_of(given.replication),
                       .replicas = given.replicas,
                       .buckets = given.buckets,
                       .timeout = duration_of(given.timeout_ms, "the timeout")};
    for (const char* option : array_of(given.options, given.option_count, "the list of table options"))
      table.options.emplace_back(&required(option, "a table option"));
    usable(client).thread->request<std::monostate>(done, &api::Session::create_table, table_of(name), table);
  });
}

cantle_future* cantle_drop_table(cantle_client* client, const char* name, int64_t timeout_ms) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<std::monostate>(done, &api::Session::drop_table, table_of(name),
                                                   duration_of(timeout_ms, "the timeout"));
  });
}

cantle_future* cantle_list_tables(cantle_client* client, int64_t timeout_ms) {
  return new_cancellable_future([&](const Complete& done) {
    usable(client).thread->request<std::vector<Table>>(done, &api::Session::tables,
                                                       duration_of(timeout_ms, "the timeout"));
  });
}

}  // extern "C"
}  // namespace cantle::capi
