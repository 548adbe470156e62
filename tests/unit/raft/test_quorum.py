"""Committed indexes and vote results, compared with a brute-force enumeration of majorities."""

from itertools import combinations, product

from hypothesis import given, strategies as st

from regatta.raft import VoteResult, committed_index, vote_result

NODES = range(1, 8)
INDEX_MAX = 2**64 - 1

voters = st.lists(st.sampled_from(NODES), unique=True, max_size=5)
acknowledged = st.dictionaries(
    st.sampled_from(NODES), st.one_of(st.integers(0, 9), st.integers(0, INDEX_MAX))
)
votes = st.dictionaries(st.sampled_from(NODES), st.booleans())


def majorities(half):
    """Return every smallest majority of *half*."""
    return list(combinations(half, len(half) // 2 + 1))


def enumerated_index(half, known):
    """Return the highest index that all members of some majority have."""
    if not half:
        return INDEX_MAX
    return max(min(known.get(node, 0) for node in majority) for majority in majorities(half))


def wins(half, granted):
    return not half or any(set(majority) <= granted for majority in majorities(half))


def enumerated_result(incoming, outgoing, known):
    """Return the vote result by trying every combination of the missing votes."""
    silent = sorted({*incoming, *outgoing} - known.keys())
    endings = set()
    for responses in product((False, True), repeat=len(silent)):
        final = {**known, **dict(zip(silent, responses, strict=True))}
        granted = {node for node, response in final.items() if response}
        endings.add(wins(incoming, granted) and wins(outgoing, granted))
    if len(endings) == 2:
        return VoteResult.PENDING
    return VoteResult.WON if True in endings else VoteResult.LOST


@given(voters, acknowledged)
def test_committed_index_is_highest_on_any_majority(half, known):
    assert committed_index(half, [], known) == enumerated_index(half, known)


@given(voters, voters, acknowledged)
def test_joint_commit_requires_both_halves(incoming, outgoing, known):
    index = committed_index(incoming, outgoing, known)
    assert index == min(enumerated_index(incoming, known), enumerated_index(outgoing, known))
    assert index == committed_index(outgoing, incoming, known)


@given(voters, acknowledged, st.sampled_from(NODES), st.integers(0, INDEX_MAX))
def test_committed_index_never_decreases_with_more_acknowledgements(half, known, node, index):
    more = {**known, node: max(index, known.get(node, 0))}
    assert committed_index(half, [], more) >= committed_index(half, [], known)


@given(voters, voters, votes)
def test_vote_is_decided_once_remaining_votes_cannot_change_it(incoming, outgoing, known):
    assert vote_result(incoming, outgoing, known) == enumerated_result(incoming, outgoing, known)


def test_empty_configuration_commits_everything_and_wins():
    assert committed_index([], [], {}) == INDEX_MAX
    assert vote_result([], [], {}) is VoteResult.WON


def test_non_members_do_not_count():
    assert committed_index([1, 2, 3], [], {1: 5, 8: 9, 9: 9}) == 0
    assert vote_result([1, 2, 3], [], {1: True, 8: True, 9: True}) is VoteResult.PENDING


def test_joint_vote_needs_both_halves():
    assert vote_result([1, 2, 3], [3, 4, 5], {1: True, 2: True, 3: True}) is VoteResult.PENDING
    assert vote_result([1, 2, 3], [3, 4, 5], {1: True, 3: True, 4: True}) is VoteResult.WON
    assert (
        vote_result([1, 2, 3], [3, 4, 5], {1: True, 2: True, 4: False, 5: False}) is VoteResult.LOST
    )
