// The watches of the C interface.

#include "lib/api/c/handles.h"

struct cantle_watch : cantle::capi::Handle {
  static constexpr const char* kName = "the watch";
  uint64_t id = 0;
};

namespace cantle::capi {
extern "C" {

cantle_watch* cantle_watch_open(cantle_client* client, const char* table, const cantle_watch_options* options) {
  return new_handle<cantle_watch>([&](cantle_watch& watch) {
    const auto given = or_defaults(options);
    WatchOptions settings{.prefix = prefix_of(given.prefix, given.tuple_prefix), .initial = given.initial};
    if (given.cursor.data != nullptr || given.cursor.size != 0) settings.from = bytes_of(given.cursor, "the cursor");
    settings.timeout = duration_of(given.timeout_ms, "the timeout").value_or(settings.timeout);
    watch.thread = usable(client).thread;
    watch.id = ++client->last_id;
    watch.thread->post([id = watch.id, name = table_of(table), settings](api::Session& session) {
      session.open_watch(id, name, settings);
    });
  });
}

cantle_future* cantle_watch_next(cantle_watch* watch, int64_t wait_ms) {
  return new_future([&](const Complete& done) {
    const auto& thread = usable(watch).thread;
    const auto wait = duration_of(wait_ms, "the wait").value_or(Duration::zero());
    thread->next_changes(watch->id, wait, done);
  });
}

void cantle_watch_free(cantle_watch* watch) {
  free_handle(watch, [](const cantle_watch& open) {
    open.thread->post([id = open.id](api::Session& session) { session.close_watch(id); });
  });
}

}  // extern "C"
}  // namespace cantle::capi
