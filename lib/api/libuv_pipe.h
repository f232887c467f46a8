// Keeps libuv from closing the application's descriptors.
//
// With its first loop, libuv opens a pipe that it never gives up. It closes the pipe's two descriptors, by number, in
// every forked child and at exit. A program that has closed all descriptors, as daemons do, has its own files under
// those numbers by then. They are therefore moved aside while libuv closes the numbers.
#pragma once

namespace cantle::api {

// Call it before creating a loop, under a ForkGuard. It throws std::system_error as the constructor of io::Loop does.
void guard_libuv_pipe();

}  // namespace cantle::api
