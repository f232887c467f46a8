// The scans, pages and counts of the C interface.

#include "lib/api/c/handles.h"

struct cantle_scanner : cantle::capi::Handle {
  static constexpr const char* kName = "the scanner";
  uint64_t id = 0;
};

namespace cantle::capi {
namespace {

ScanOptions scan_of(const cantle_range* range, const cantle_options* options) {
  auto scan = range_of(range);
  const auto how = options_of(options, kLevel);
  scan.level = how.level;
  scan.timeout = how.timeout;
  return scan;
}

}  // namespace

extern "C" {

cantle_future* cantle_scan(cantle_client* client, const cantle_range* range, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    const auto scan = scan_of(range, options);
    usable(client).thread->request<Page>(done, &api::Session::scan, table_of(range->table), scan);
  });
}

cantle_future* cantle_end_scan(cantle_client* client, const char* table, cantle_bytes cursor) {
  return new_future([&](const Complete& done) {
    usable(client).thread->request<std::monostate>(done, &api::Session::end_scan, table_of(table),
                                                   bytes_of(cursor, "the cursor"));
  });
}

cantle_future* cantle_get_page(cantle_client* client, const cantle_range* range, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    const auto scan = scan_of(range, options);
    usable(client).thread->request<Page>(done, &api::Session::page, table_of(range->table), scan);
  });
}

cantle_future* cantle_count(cantle_client* client, const cantle_range* range, const cantle_options* options) {
  return new_cancellable_future([&](const Complete& done) {
    const auto scan = scan_of(range, options);
    usable(client).thread->request<uint64_t>(done, &api::Session::count, table_of(range->table), scan);
  });
}

cantle_scanner* cantle_scanner_open(cantle_client* client, const cantle_range* range, const cantle_options* options) {
  return new_handle<cantle_scanner>([&](cantle_scanner& scanner) {
    const auto scan = scan_of(range, options);
    if (!scan.cursor.empty()) refuse("a scanner takes no cursor; use begin, or continue with cantle_scan()");
    scanner.thread = usable(client).thread;
    scanner.id = ++client->last_id;
    scanner.thread->post([id = scanner.id, name = table_of(range->table), scan](api::Session& session) {
      session.scans().open_scanner(id, name, scan);
    });
  });
}

cantle_future* cantle_scanner_next(cantle_scanner* scanner) {
  return new_future([&](const Complete& done) {
    const auto& open = usable(scanner);
    const auto read = [done](Result<Page> page) {
      if (!page) return done(std::move(page));
      const bool more = !std::exchange(page->cursor, {}).empty();
      done(Result<Scanned>(Scanned{std::move(page).value(), more}));
    };
    open.thread->request<Page>(read, &api::Session::read_scanner, open.id);
  });
}

void cantle_scanner_free(cantle_scanner* scanner) {
  free_handle(scanner, [](const cantle_scanner& open) {
    open.thread->post([id = open.id](api::Session& session) { session.scans().close_scanner(id); });
  });
}

}  // extern "C"
}  // namespace cantle::capi
