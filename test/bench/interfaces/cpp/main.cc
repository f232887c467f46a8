// Runs one job with libcantle or hiredis. ../interfaces.py compiles and calls it:
//
//   jobs cantle ENDPOINTS TABLE CURSOR JOB KEY SECONDS
//   jobs valkey PORT DATABASE '' JOB KEY SECONDS
//
// The input has a key and a value on each line: the stored records, then as many fresh ones. The output has the records
// handled, the records timed, the seconds and the CPU seconds, followed by the records that a scan or watch found.
#include <iostream>

#include "trial.h"

int main(int argc, char** argv) try {
  const std::vector<std::string> args(argv, argv + argc);
  Trial t{.address = args.at(2), .table = args.at(3), .cursor = args.at(4), .key = args.at(6)};
  t.limit = std::chrono::duration<double>(std::stod(args.at(7)));
  std::ios::sync_with_stdio(false);
  for (Pair pair; std::cin >> pair.first >> pair.second;) t.records.push_back(pair);
  t.fresh.assign(t.records.begin() + std::ssize(t.records) / 2, t.records.end());
  t.records.resize(t.fresh.size());

  (args[1] == "cantle" ? run_cantle : run_valkey)(args[5], t);
  std::cout << t.done << ' ' << t.timed_records << ' ' << t.seconds << ' ' << t.cpu_seconds << '\n';
  for (const auto& [key, value] : t.found) std::cout << key << ' ' << value << '\n';
} catch (const std::exception& error) {
  std::cerr << error.what();
  return 1;
}
