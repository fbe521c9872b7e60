// The two entry points: the warm-up starts the interpreter, and _start runs CPython's command line
// in it. Only the memory passes from one to the other (specs/protocol/memory.md §3).

#define Py_BUILD_CORE
#include "runtime.h"
#include <internal/pycore_interp.h>

void __wasi_init_tp(void);
void __wasm_call_ctors(void);
int __main_void(void);

// CPython's exit code if it cannot flush its streams.
enum { EXIT_NOT_FLUSHED = 120 };

// CPython must raise RecursionError before the host's stack of 2 MiB ends, because such a task has no
// outcome. Measured on x86-64: one of its units of recursion in C takes up to 1,200 bytes.
enum { C_RECURSION_UNITS = 1200 };

// The module _task.py.
static PyObject *task;
static PyConfig config;

static void check(PyStatus status) {
    if (PyStatus_Exception(status)) Py_ExitStatusException(status);
}

static bool call(const char *function) {
    if (task && PyObject_CallMethod(task, function, NULL)) return true;
    PyErr_Print();
    return false;
}

__attribute__((export_name("pocketmesh_warm_up"))) void warm_up(void) {
    __wasi_init_tp();
    __wasm_call_ctors();
    setenv("HOME", "/tmp", false);
    PyPreConfig encoding;
    PyPreConfig_InitPythonConfig(&encoding);
    encoding.utf8_mode = 1;
    encoding.coerce_c_locale = 0;
    check(Py_PreInitialize(&encoding));
    if (PyImport_ExtendInittab(extensions) < 0) check(PyStatus_NoMemory());

    PyConfig_InitPythonConfig(&config);
    // Bytecode beside a script in / would be part of the result.
    config.write_bytecode = 0;
    config.user_site_directory = 0;
    check(PyConfig_SetString(&config, &config.home, L"/usr"));
    check(Py_InitializeFromConfig(&config));
    PyThreadState_Get()->c_recursion_remaining = C_RECURSION_UNITS;
    task = PyImport_ImportModule("_task");
    if (!call("warm_up")) exit(1);
    if (_PyInterpreterState_GetConfigCopy(&config) < 0) check(PyStatus_NoMemory());
}

int main(int argc, char **argv) {
    // A second initialisation only applies the configuration. sys.path stays as it is.
    config.module_search_paths_set = 0;
    config.parse_argv = 1;
    config.orig_argv.length = 0;
    check(PyConfig_SetBytesArgv(&config, argc, argv));
    check(Py_InitializeFromConfig(&config));
    return call("start") ? Py_RunMain() : 1;
}

__attribute__((export_name("_start"))) void _start(void) {
    // Other hosts know no warm-up.
    if (!task) warm_up();
    exit(__main_void());
}

// Finalisation would touch every object of the snapshot, which takes longer than a short task.
int __wrap_Py_FinalizeEx(void) {
    return call("finish") ? 0 : -1;
}

_Noreturn void __wrap_Py_Exit(int code) {
    exit(call("finish") ? code : EXIT_NOT_FLUSHED);
}

#ifndef SCIENCE
// Debian's libc++ has no exceptions. numpy throws one if it runs out of memory.
_Noreturn void *__cxa_allocate_exception(size_t size) {
    Py_FatalError("a C++ exception, most likely for lack of memory: raise the task's limit");
}

_Noreturn void __cxa_throw(void *exception, void *type, void *destructor) {
    Py_UNREACHABLE();
}
#endif

// Clang's full version is so long that sys.version would be cut off.
const char *Py_GetCompiler(void) {
    return "[Clang " Py_STRINGIFY(__clang_major__) "]";
}
