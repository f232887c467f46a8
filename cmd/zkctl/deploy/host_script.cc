#include "cmd/zkctl/deploy/host_script.h"

// The Makefile compiles this file again when the script changes.
asm(R"(
  .pushsection .rodata
cantle_host_script:
  .incbin "cmd/zkctl/deploy/host_script.sh"
  .byte 0
  .popsection
)");
extern "C" [[gnu::visibility("hidden")]] const char kHostScript[] asm("cantle_host_script");

namespace cantle::deploy {

std::string_view host_script() { return kHostScript; }

}  // namespace cantle::deploy
