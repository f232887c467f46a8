// GCC 16 calls these functions, which Debian 12's libstdc++ lacks. With private copies, libcantle and the Python module
// can use the application's libstdc++. A static libstdc++ would bypass the application's operator new.
#include <cxxabi.h>

#include <exception>
#include <ios>
#include <string>

template void std::string::_M_replace_cold(char*, size_t, const char*, size_t, size_t);

extern "C" [[noreturn]] void __cxa_call_terminate(void* exception) noexcept {
  if (exception != nullptr) abi::__cxa_begin_catch(exception);
  std::terminate();
}

// <iostream> refers to this symbol to require a libstdc++ that constructs std::cout. The object below does that
// instead.
void require_streams() asm("_ZSt21ios_base_library_initv");
void require_streams() {}
static const std::ios_base::Init kStreams;
