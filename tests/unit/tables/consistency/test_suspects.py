"""Which replicas are suspect, given the digests of the nodes."""

from regatta.tables.consistency.suspects import ComparedRange, PartDigest, Suspects

RIGHT, WRONG, DAMAGED = 5, 6, 0


def part(index: int, behind: bytes, end: bytes, voters=(1, 2, 3), **digests: int) -> ComparedRange:
    """Return a part with the *digests* of nodes, which are named n1, n2 and so on."""
    found = {int(name[1:]): PartDigest(digest, end) for name, digest in digests.items()}
    return ComparedRange(index, behind, voters, found)


def evaluate(suspects: Suspects, found: ComparedRange) -> bool:
    return suspects.evaluate(found, {1, 2, 3})


def test_replicas_that_differ_from_majority_are_suspect() -> None:
    assert part(1, b"", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT).outliers() == set()
    assert part(1, b"", b"", n1=WRONG, n2=RIGHT, n3=RIGHT).outliers() == {1}
    assert part(1, b"", b"", n1=RIGHT, n2=DAMAGED).outliers() == {2}
    assert part(1, b"", b"", n1=DAMAGED, n2=RIGHT, n3=DAMAGED).outliers() == {1, 3}


def test_all_replicas_are_suspect_without_a_majority() -> None:
    assert part(1, b"", b"", n1=RIGHT, n2=WRONG).outliers() == {1, 2}
    assert part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=7).outliers() == {1, 2, 3}
    four = (1, 2, 3, 4)
    assert part(1, b"", b"", four, n1=RIGHT, n2=RIGHT, n3=WRONG, n4=WRONG).outliers() == set(four)
    assert part(1, b"", b"", four, n1=RIGHT, n2=RIGHT, n3=WRONG).outliers() == {1, 2, 3}
    assert part(1, b"", b"", n1=DAMAGED, n2=DAMAGED).outliers() == {1, 2}


def test_learners_have_no_vote() -> None:
    copied = part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT, n4=WRONG, n5=WRONG)
    assert copied.outliers() == {2, 4, 5}
    assert part(1, b"", b"", n1=RIGHT, n2=WRONG, n4=WRONG).outliers() == {1, 2, 4}


def test_single_voter_needs_a_learner_that_agrees() -> None:
    assert part(1, b"", b"", (1,), n1=WRONG, n2=RIGHT).outliers() == {1, 2}
    assert part(1, b"", b"", (1,), n1=RIGHT, n2=WRONG, n3=RIGHT).outliers() == {2}


def test_suspect_is_reported_once() -> None:
    suspects = Suspects()
    assert evaluate(suspects, part(1, b"", b"k", n1=RIGHT, n2=WRONG, n3=RIGHT))
    assert not evaluate(suspects, part(2, b"k", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))


def test_difference_is_reported_again_once_majority_is_known() -> None:
    suspects = Suspects()
    assert evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=WRONG))
    assert not evaluate(suspects, part(2, b"", b"", n1=RIGHT, n2=WRONG))
    assert evaluate(suspects, part(3, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    assert suspects.ends.keys() == {2}


def test_new_difference_after_repair_is_reported() -> None:
    suspects = Suspects()
    for index in (1, 3):
        assert evaluate(suspects, part(index, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
        assert not evaluate(suspects, part(index + 1, b"", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))


def test_removed_node_is_no_longer_suspect() -> None:
    suspects = Suspects()
    evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    suspects.evaluate(part(2, b"", b"", n1=RIGHT, n3=RIGHT), {1, 3})
    assert not suspects.ends


def test_late_digest_is_still_evaluated() -> None:
    suspects = Suspects()
    late = part(1, b"", b"k", n1=RIGHT, n3=RIGHT)
    assert not evaluate(suspects, late)
    assert not evaluate(suspects, part(2, b"k", b"", n1=RIGHT, n3=RIGHT))
    late.found[2] = PartDigest(WRONG, b"k")
    assert evaluate(suspects, late)


def test_replica_is_trusted_again_once_differing_part_matches() -> None:
    suspects = Suspects()
    evaluate(suspects, part(1, b"", b"k", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    evaluate(suspects, part(2, b"k", b"m", n1=RIGHT, n2=WRONG, n3=RIGHT))
    evaluate(suspects, part(3, b"m", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))  # after the difference
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(4, b"", b"l", n1=RIGHT, n2=RIGHT, n3=RIGHT))  # boundaries have moved
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(5, b"l", b"n", n1=RIGHT, n3=RIGHT))  # no digest from node 2
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(6, b"l", b"n", n2=RIGHT))  # only a digest from node 2
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(7, b"l", b"n", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert not suspects.ends


def test_difference_at_end_of_table_is_cleared_by_last_part() -> None:
    suspects = Suspects()
    evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    evaluate(suspects, part(2, b"", b"k", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert suspects.ends.keys() == {2}
    evaluate(suspects, part(3, b"k", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert not suspects.ends


def test_older_part_does_not_clear_suspect() -> None:
    suspects = Suspects()
    evaluate(suspects, part(2, b"", b"", n1=RIGHT, n2=WRONG, n3=RIGHT))
    evaluate(suspects, part(1, b"", b"", n1=RIGHT, n2=RIGHT, n3=RIGHT))
    assert suspects.ends.keys() == {2}
