// put_lines ENDPOINTS TABLE: writes each line of stdin as a key, with a timeout of 500 ms, and prints "ok" or the
// error.
#include <cantle/client.h>

#include <iostream>

int main(int argc, char** argv) try {
  if (argc != 3) return 64;
  auto client = cantle::Client::connect({.endpoints = {argv[1]}}).value();
  for (std::string key; std::getline(std::cin, key);) {
    const auto written = client.put(argv[2], key, "v", {.timeout = std::chrono::milliseconds(500)});
    std::cout << (written ? "ok" : written.error().message) << std::endl;
  }
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
