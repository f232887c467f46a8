// Contended read-then-write transactions on the tables left and right, for test/faults/txn_bank.bats.
//
// Usage: txn_workloads rooms|counters ENDPOINT...
// It adds a byte to the files transfers and audits as it progresses, and ends when the file stop exists. Any error or
// wrong result aborts it.
#include <cantle/client.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <fstream>
#include <iostream>
#include <set>
#include <thread>

namespace {

using namespace std::chrono_literals;
constexpr int kClients = 16, kCounters = 300;

void require(bool holds, const std::string& problem) {
  if (!holds) throw std::runtime_error(problem);
}
void note(const char* file) { std::ofstream(file, std::ios::app) << '.'; }
bool running() { return ::access("stop", F_OK) != 0; }
std::string table_of(int n) { return n % 2 == 0 ? "left" : "right"; }
// On both sides of the split key a50.
std::string name_of(int n) { return (n % 4 < 2 ? "a2/" : "a7/") + std::to_string(n) + "/"; }

// Repeats `work` on every client and `audit` on one more, with a last audit after the others have ended.
void run(const cantle::ClientOptions& options, const std::function<void(cantle::Client&, int)>& work,
         const std::function<void(cantle::Client&)>& audit) {
  auto auditor = cantle::Client::connect(options).value();
  std::vector<std::jthread> threads(kClients);
  for (int i = 0; i < kClients; ++i)
    threads[i] = std::jthread([&, i, client = cantle::Client::connect(options).value()]() mutable {
      while (running()) work(client, i);
    });
  for (; running(); std::this_thread::sleep_for(200ms)) {
    audit(auditor);
    note("audits");
  }
  threads.clear();
  audit(auditor);
}

// All clients try to book the same room, each under its own key.
void rooms(const cantle::ClientOptions& options) {
  std::atomic<int> next = 0, booked = 0;
  const auto book = [&](cantle::Client& client, int id) {
    int room = next;
    bool vacant = false;
    const auto body = [&](cantle::Transaction& txn) -> cantle::Status {
      vacant = txn.scan(table_of(room), {.prefix = name_of(room)})->records.empty();
      if (vacant) txn.put(table_of(room), name_of(room) + std::to_string(id), std::to_string(room));
      return std::monostate();
    };
    client.transact(body).value();
    next.compare_exchange_strong(room, room + 1);
    booked += vacant ? 1 : 0;
    if (vacant) note("transfers");
  };
  const auto audit = [&](cantle::Client& client) {
    const size_t least = next;
    const auto read = client.execute({.scans = {{"left"}, {"right"}}}).value();
    std::set<std::string> taken;
    for (const auto& page : read.scans)
      for (const auto& record : page.records)
        require(taken.insert(record.value).second, "booked twice: room " + record.value);
    for (size_t room = 0; room < std::max(least, taken.size()); ++room)
      require(taken.contains(std::to_string(room)), "lost: room " + std::to_string(room));
  };
  run(options, book, audit);
  require(booked == next, "the numbers of confirmed bookings and of rooms differ");
}

void counters(const cantle::ClientOptions& options) {
  std::atomic<int> sent = 0, confirmed = 0;
  int most_runs = 0;
  const auto increment = [&](cantle::Client& client, int) {
    const int n = sent++ % kCounters;
    client.increment(table_of(n), name_of(n)).value();
    ++confirmed;
    note("transfers");
  };
  const auto write_sum = [&](cantle::Client& client) {
    int least = 0, runs = 0;
    const auto body = [&](cantle::Transaction& txn) -> cantle::Status {
      int sum = 0;
      for (int n = 0; n < kCounters; ++n)
        if (const auto record = txn.get(table_of(n), name_of(n)).value()) sum += std::stoi(record->value);
      txn.put("left", "sum", std::to_string(sum));
      least = confirmed;  // the sum must still be right at the commit
      most_runs = std::max(most_runs, ++runs);
      return std::monostate();
    };
    client.transact(body).value();
    const int sum = std::stoi(client.get("left", "sum")->value);
    require(least <= sum && sum <= sent,
            "the sum is " + std::to_string(sum) + " after " + std::to_string(least) + " increments");
  };
  run(options, increment, write_sum);
  std::cout << "a sum took at most " << most_runs << " runs\n";
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 3) return 2;
  const cantle::ClientOptions options{.endpoints = std::vector<std::string>(argv + 2, argv + argc), .timeout = 120s};
  std::string(argv[1]) == "rooms" ? rooms(options) : counters(options);
}
