"""The build hides only the declarations that a module does not need."""

from tools.cython_pruning import pruned, used_names

NUMBERS = """\
from libc.stdint cimport (
    uint8_t,  # for bytes
    uint64_t,
)
from text cimport length

cdef inline uint64_t doubled(uint64_t number) noexcept nogil:
    return sum_of(number, number)

cdef inline uint64_t sum_of(uint64_t first,
                            uint64_t second) noexcept nogil:
    return first + second

cdef inline uint8_t digits() noexcept nogil:
    # Not doubled.

    return length()

cdef int limit  # not in digits
"""
DECLARATIONS = {"numbers": NUMBERS, "text": "cdef inline int length():\n    return WIDTH\n"}


def test_function_keeps_what_it_calls_and_nothing_else():
    used = used_names("from numbers cimport doubled\n", DECLARATIONS)
    kept = pruned(NUMBERS, used)
    assert "from libc.stdint cimport uint64_t\n" in kept
    assert "return first + second" in kept
    assert not {"uint8_t", "digits", "length", "WIDTH"} & used
    assert "length" not in kept


def test_names_are_followed_through_other_files():
    used = used_names("from numbers cimport digits as count\n", DECLARATIONS)
    assert {"uint8_t", "length", "WIDTH"} <= used
    assert "sum_of" not in pruned(NUMBERS, used)


def test_structure_keeps_the_types_of_its_fields():
    shapes = (
        "cdef struct Point:\n    int x\ncdef struct Line:\n    Point start\n"
        "@cython.final\ncdef class Canvas:\n    cdef Line line\ncdef Line *new_line(int x) nogil\n"
    )
    used = used_names("from shapes cimport new_line\n", {"shapes": shapes})
    kept = pruned(shapes, used).split()
    assert {"Point:", "Line:", "*new_line(int"} <= set(kept)
    assert not {"@cython.final", "Canvas:"} & set(kept)


def test_lines_keep_their_numbers():
    kept = pruned(NUMBERS, set()).splitlines()
    assert kept == [""] * 18 + NUMBERS.splitlines()[18:]
