// The C and C++ readers of whole_reads.py.
//
// Usage: whole_reads ENDPOINTS
//
// Each line of stdin is a request: `c|c++ CALL TABLE NUMBER [KEY...]`. NUMBER is the limit of a scan, or the size of a
// page. The answer is a line `KEY VALUE` for each record, or `count N`, and then `ok` or `error MESSAGE`.
#include <cantle.h>
#include <cantle/client.h>

#include <iostream>
#include <iterator>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

struct Request {
  std::string call, table;
  uint32_t number = 0;
  std::vector<std::string> keys;
};

void print(const cantle::Record& record) { std::cout << record.key.name << ' ' << record.value << '\n'; }

void read_with_cpp(cantle::Client& client, const Request& request) {
  if (request.call == "scan") {
    cantle::ScanOptions options{.limit = request.number, .consistent = request.number != 0};
    do {
      const auto page = client.scan(request.table, options).value();
      for (const auto& record : page.records) print(record);
      options.cursor = page.cursor;
    } while (!options.cursor.empty());
  } else if (request.call == "page") {
    const auto page = client.page(request.table, {.limit = request.number}).value();
    for (const auto& record : page.records) print(record);
  } else if (request.call == "count") {
    const auto count = client.count(request.table).value();
    std::cout << "count " << count << '\n';
  } else {
    const auto records = client.get_many(request.table, {request.keys.begin(), request.keys.end()}).value();
    for (const auto& record : records)
      if (record) print(*record);
  }
}

struct Rest {
  std::string cursor;
  int64_t number;
};

// Prints the records of a future, and frees it.
Rest print(cantle_future* future) {
  const std::unique_ptr<cantle_future, decltype(&cantle_future_free)> owner(future, cantle_future_free);
  const auto* result = cantle_future_wait(future, CANTLE_FOREVER);
  if (result->code != CANTLE_OK) throw std::runtime_error(result->message);
  for (size_t i = 0; i < result->record_count; ++i)
    if (const auto& record = result->records[i]; record.state == CANTLE_RECORD_PRESENT)
      std::cout << record.key.name.data << ' ' << record.value.data << '\n';
  return {std::string(result->cursor.data, result->cursor.size), result->number};
}

void read_with_c(cantle_client* client, const Request& request) {
  cantle_range range{};
  range.table = request.table.c_str();
  range.limit = request.number;
  if (request.call == "scan") {
    range.consistent = request.number != 0;
    std::string cursor;
    do {
      range.cursor = {cursor.data(), cursor.size()};
      cursor = print(cantle_scan(client, &range, nullptr)).cursor;
    } while (!cursor.empty());
  } else if (request.call == "page") {
    print(cantle_get_page(client, &range, nullptr));
  } else if (request.call == "scanner") {
    const std::unique_ptr<cantle_scanner, decltype(&cantle_scanner_free)> scanner(
        cantle_scanner_open(client, &range, nullptr), cantle_scanner_free);
    while (print(cantle_scanner_next(scanner.get())).number != 0) continue;
  } else if (request.call == "count") {
    const auto count = print(cantle_count(client, &range, nullptr)).number;
    std::cout << "count " << count << '\n';
  } else {
    std::vector<cantle_key> keys;
    keys.reserve(request.keys.size());
    for (const auto& key : request.keys) keys.push_back(cantle_text_key(key.c_str()));
    print(cantle_get_many(client, range.table, keys.data(), keys.size(), nullptr));
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 64;
  std::ios::sync_with_stdio(false);
  auto cpp = cantle::Client::connect({.endpoints = {argv[1]}, .timeout = std::chrono::seconds(30)}).value();
  cantle_client_options options{};
  options.endpoints = argv[1];
  options.timeout_ms = 30000;
  auto* c = cantle_open(&options);
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words(line);
    std::string language;
    Request request;
    words >> language >> request.call >> request.table >> request.number;
    request.keys.assign(std::istream_iterator<std::string>(words), {});
    try {
      language == "c" ? read_with_c(c, request) : read_with_cpp(cpp, request);
      std::cout << "ok" << std::endl;
    } catch (const std::runtime_error& error) {
      std::cout << "error " << error.what() << std::endl;
    }
  }
  print(cantle_close(c));
  cantle_client_free(c);
}
