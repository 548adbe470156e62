"""Errors of the Raft core."""


class ProposalDropped(Exception):
    """The proposal was dropped: there is no leader, or too many proposals are pending."""

    def __init__(self) -> None:
        super().__init__("raft proposal dropped")


class StepError(Exception):
    """The message is invalid: no correct member of this group sends it.

    The message was ignored, except that a higher term in it is still adopted.
    """
