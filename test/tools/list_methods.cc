// Prints each declared RPC method as a line of JSON, for the tests that cover all of them.
#include <iostream>

#include "lib/common/model/messages/method.h"

int main() {
  using namespace cantle::model;
  std::cout << std::boolalpha;
  for (const auto& method : all_methods())
    std::cout << R"({"name": ")" << method.name() << R"(", "partd": )" << method.served_by(kOnPartd)
              << R"(, "mdserver": )" << method.served_by(kOnMdserver) << R"(, "replpush": )"
              << method.served_by(kOnReplpush) << R"(, "at_startup": )" << method.served_by(kAtStartup)
              << R"(, "notification": )" << method.traits().notification << R"(, "writes": )"
              << (method.admit() == Admit::write || method.admit() == Admit::batch) << "}\n";
}
