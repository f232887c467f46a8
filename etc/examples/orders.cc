// A tour of libcantle(3).
//
//   zkctl table create orders --replication quorum
//   g++ -std=c++23 orders.cc $(pkg-config --cflags --libs cantle) -o orders
//   ./orders db1:7410,db2:7410
#include <cantle/client.h>

#include <future>
#include <iostream>

using namespace std::chrono_literals;

namespace {

void tour(cantle::Client& client) {
  // A watch sees every change made after it has synced.
  auto watch = client.watch("orders", {.prefix = "order/"});
  while (!watch.next(1s)->synced) continue;

  // value() and -> throw if the request failed. Test the result instead where an error is expected.
  const auto version = client.put("orders", "order/1", "new").value();
  client.cas("orders", {"order/1", "shipped"}, cantle::Expect::version(version)).value();
  if (const auto record = client.get("orders", "order/0"); !record) std::cout << record.error().message << '\n';

  // An asynchronous write of a record that expires in an hour.
  const auto written = std::make_shared<std::promise<cantle::Result<cantle::Version>>>();
  client.put_async("orders", "order/2", "reserved", {.ttl = 1h},
                   [written](auto result) { written->set_value(result); });
  written->get_future().get().value();

  cantle::ScanOptions scan{.prefix = "order/"};
  do {
    const auto page = client.scan("orders", scan).value();
    for (const auto& record : page.records) std::cout << "scan: " << record.key.name << ' ' << record.value << '\n';
    scan.cursor = page.cursor;
  } while (!scan.cursor.empty());

  for (size_t seen = 0; seen < 3;) {
    const auto changes = watch.next(1s).value();
    for (const auto& [type, record] : changes.events)
      std::cout << "watch: " << record.key.name << ' ' << record.value << '\n';
    seen += changes.events.size();
  }
}

}  // namespace

int main(int argc, char** argv) {
  try {
    auto client = cantle::Client::connect({.endpoints = {argv + 1, argv + argc}}).value();
    tour(client);
  } catch (const cantle::Exception& error) {
    std::cerr << "orders: " << error.what() << '\n';
    return 1;
  }
}
