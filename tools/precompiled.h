/* The first header of every module that Cython generates. setup.py precompiles it. */
#define PY_SSIZE_T_CLEAN
#include "Python.h"
