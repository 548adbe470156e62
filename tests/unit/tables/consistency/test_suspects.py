"""Whose copy is not to be trusted, by what nodes have found."""

from regatta.tables.consistency.suspects import ComparedRange, PartDigest, Suspects

RIGHT, WRONG, DAMAGED = 5, 6, 0


def part(index: int, behind: bytes, end: bytes, **digests: int) -> ComparedRange:
    """Return a part in which nodes, called n1 and so on, have found *digests*."""
    found = {int(name[1:]): PartDigest(digest, end) for name, digest in digests.items()}
    return ComparedRange(index, behind, found)


def evaluate(suspects: Suspects, found: ComparedRange) -> bool:
    return suspects.evaluate(found, {1, 2, 3})


def test_most_nodes_are_right() -> None:
    assert part(1, b"", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT).outliers() == set()
    assert part(1, b"", b"", n1=WRONG, n2=RIGHT, n3=RIGHT).outliers() == {1}
    assert part(1, b"", b"", n1=RIGHT, n2=DAMAGED).outliers() == {2}
    assert part(1, b"", b"", n1=DAMAGED, n2=RIGHT, n3=DAMAGED).outliers() == {1, 3}


def test_without_most_any_may_be_wrong() -> None:
    assert part(1, b"", b"", n1=RIGHT, n2=WRONG).outliers() == {1, 2}
    assert part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=7).outliers() == {1, 2, 3}
    assert part(1, b"", b"", n1=RIGHT, n2=RIGHT, n3=WRONG, n4=WRONG).outliers() == {1, 2, 3, 4}
    assert part(1, b"", b"", n1=DAMAGED, n2=DAMAGED).outliers() == {1, 2}


def test_a_node_is_told_of_once() -> None:
    suspects = Suspects()
    assert evaluate(suspects, part(1, b"", b"k", n1=RIGHT, n2=WRONG, n3=RIGHT))
    assert not evaluate(suspects, part(2, b"k", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))


def test_it_is_news_who_is_right() -> None:
    suspects = Suspects()
    assert evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=WRONG))
    assert not evaluate(suspects, part(2, b"", b"", n1=RIGHT, n2=WRONG))
    assert evaluate(suspects, part(3, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    assert suspects.ends.keys() == {2}


def test_it_is_news_again_after_it_was_mended() -> None:
    suspects = Suspects()
    for index in (1, 3):
        assert evaluate(suspects, part(index, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
        assert not evaluate(suspects, part(index + 1, b"", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))


def test_a_node_that_has_left_is_forgotten() -> None:
    suspects = Suspects()
    evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    suspects.evaluate(part(2, b"", b"", n1=RIGHT, n3=RIGHT), {1, 3})
    assert not suspects.ends


def test_who_is_late_is_heard_all_the_same() -> None:
    suspects = Suspects()
    late = part(1, b"", b"k", n1=RIGHT, n3=RIGHT)
    assert not evaluate(suspects, late)
    assert not evaluate(suspects, part(2, b"k", b"", n1=RIGHT, n3=RIGHT))
    late.found[2] = PartDigest(WRONG, b"k")
    assert evaluate(suspects, late)


def test_a_copy_is_trusted_again_where_it_differed() -> None:
    suspects = Suspects()
    evaluate(suspects, part(1, b"", b"k", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    evaluate(suspects, part(2, b"k", b"m", n1=RIGHT, n2=WRONG, n3=RIGHT))
    evaluate(suspects, part(3, b"m", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))  # behind it
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(4, b"", b"l", n1=RIGHT, n2=RIGHT, n3=RIGHT))  # parts have moved
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(5, b"l", b"n", n1=RIGHT, n3=RIGHT))  # it says nothing
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(6, b"l", b"n", n2=RIGHT))  # nobody else does
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(7, b"l", b"n", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert not suspects.ends


def test_a_difference_at_the_end_of_a_table_goes_with_its_last_part() -> None:
    suspects = Suspects()
    evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    evaluate(suspects, part(2, b"", b"k", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(3, b"k", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert not suspects.ends


def test_what_is_old_makes_nobody_trusted() -> None:
    suspects = Suspects()
    evaluate(suspects, part(2, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert suspects.ends.keys() == {2}
