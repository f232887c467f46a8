/* Python, linked with the sanitizers of a build, so that it can load that build's module. Preloading their runtime
 * instead would also affect the servers that a test starts. */
#include <Python.h>

/* CPython does not free everything at exit. test_values.py checks the module's reference counts. */
int __lsan_is_turned_off(void) { return 1; }

int main(int argc, char** argv) {
  setenv("PYTHONMALLOC", "malloc", 0);
  return Py_BytesMain(argc, argv);
}
