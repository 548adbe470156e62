"""Derives a scenario from a seed: the group's size, its settings, and its faults."""

from dataclasses import dataclass, field, replace
from random import Random

# Simulated time is counted in units; a tick of a perfect clock lasts this many.
tick_units = 100

no_bound = 2**64 - 1

# The default relative frequency of each fault.
FAULTS = {
    "crash": 8,
    "crash_leader": 5,
    "power_cut": 1,
    "partition": 5,
    "isolate_leader": 5,
    "cut_one_way": 5,
    "pause": 5,
    "clock": 4,
    "transfer": 6,
    "change": 16,
    "compact": 10,
    "campaign": 3,
    "forget_leader": 2,
}


@dataclass
class Scenario:
    """One seed's choices. Durations are in units, probabilities in 0 to 1, sizes in bytes."""

    node_count: int
    voters: tuple[int, ...]
    learners: tuple[int, ...]
    core: dict[str, int | bool]  # keyword arguments for Config
    recent_bytes_max: int  # size of each log's entry cache
    is_encoded: bool  # whether messages cross the network as bytes

    clock_error: float  # clock rates are 1 - error to 1 + error; 1.0 means rates of 0.5 to 2
    drop: float
    duplicate: float
    straggle: float  # probability that a message takes up to straggle_units_max
    delay_units_max: int
    straggle_units_max: int
    sync_units_max: int
    apply_units_max: int

    fault_units: int  # from one fault to the next, on average
    outage_units_max: int  # how long a fault lasts
    write_units: int  # from one client's write to the next, on average
    read_units: int
    batch_max: int  # writes proposed at once
    payload_bytes_max: int
    faults: dict[str, int] = field(default_factory=lambda: dict(FAULTS))
    voters_min: int = 2  # membership changes keep at least this many voters
    # If set, nodes forward writes, delay commit notices and wait for a checkpoint after a snapshot,
    # as the server does. Otherwise the followers' cores forward proposals.
    passes_writes: bool = False

    @property
    def has_leases(self) -> bool:
        return bool(self.core["lease_reads"])

    @property
    def election_units(self) -> int:
        """The shortest election timeout on a perfect clock."""
        return self.core["election_ticks"] * tick_units

    @property
    def longest_election_units(self) -> int:
        """The longest election timeout on a perfect clock."""
        return (2 * self.core["election_ticks"] - 1) * tick_units


def draw_scenario(random: Random) -> Scenario:
    """Draw the scenario of one seed."""
    core = _options(random)
    # Small messages make replication take many steps, so scale everything else down.
    is_slow = core["message_bytes_max"] < 500
    node_count = random.choice((3, 3, 4, 5) if is_slow else (3, 3, 4, 5, 5, 6, 7))
    voter_count = random.randint(min(3, node_count), node_count)
    if random.random() < 0.5:
        voter_count = node_count
    learner_count = random.randint(0, node_count - voter_count)
    scenario = Scenario(
        node_count=node_count,
        voters=tuple(range(1, voter_count + 1)),
        learners=tuple(range(voter_count + 1, voter_count + learner_count + 1)),
        core=core,
        recent_bytes_max=random.choice((0, 200, 2_000, 256_000)),
        is_encoded=random.random() < 0.15,
        clock_error=random.choice((0.0, 0.1, 1.0, 1.0)),
        drop=random.choice((0.0, 0.01, 0.03, 0.1)),
        duplicate=random.choice((0.0, 0.01, 0.05)),
        straggle=random.choice((0.0, 0.02, 0.1)),
        delay_units_max=random.choice((10, 30, 80)),
        straggle_units_max=random.choice((200, 600, 2_000)),
        sync_units_max=random.choice((5, 30, 100, 500)),
        apply_units_max=random.choice((3, 20, 100, 400)),
        fault_units=random.choice((150, 300, 600, 1_200)),
        outage_units_max=random.choice((300, 1_000, 2_500)),
        write_units=random.choice((40, 80, 150)),
        read_units=random.choice((60, 120, 400)),
        batch_max=random.choice((3, 8, 16)),
        payload_bytes_max=random.choice((0, 20, 120)),
    )
    if is_slow:
        scenario.batch_max, scenario.payload_bytes_max, scenario.write_units = 4, 0, 150
        core["inflight_messages_max"] = random.choice((2, 3))
    if random.random() < 0.15:
        _add_leader_churn(scenario, random)
    # Keep syncs within half an election timeout, or no election could succeed.
    scenario.sync_units_max = min(scenario.sync_units_max, scenario.election_units // 2)
    if scenario.has_leases:
        _respect_lease_assumptions(scenario, random)
    return scenario


def alone(scenario: Scenario) -> Scenario:
    """Return the scenario for a group that starts with one voter, and may shrink to one again."""
    return replace(scenario, voters=(1,), learners=(), voters_min=1)


def _options(random: Random) -> dict[str, int | bool]:
    with_leases = random.random() < 0.25
    with_quorum_checks = with_leases or random.random() < 0.75
    return {
        "election_ticks": random.choice((4, 6, 10)),
        "heartbeat_ticks": random.choice((1, 1, 2)),
        "pre_vote": with_leases or random.random() < 0.6,
        "check_quorum": with_quorum_checks,
        "lease_reads": with_leases,
        "steps_down_on_removal": random.random() < 0.5,
        "forwards_proposals": random.random() < 0.7,
        "message_bytes_max": random.choice((0, 100, 100, 500, 500, no_bound, no_bound)),
        "committed_bytes_max": random.choice((1, 300, no_bound)),
        "uncommitted_bytes_max": random.choice((0, 0, 2_000)),
        "inflight_messages_max": random.choice((1, 3, 256)),
        "inflight_bytes_max": random.choice((0, 0, 1_000)),
    }


def _add_leader_churn(scenario: Scenario, random: Random) -> None:
    """Make leaders fail so often that few finish their work, under heavy client load."""
    scenario.core["election_ticks"] = 4
    scenario.core["message_bytes_max"] = random.choice((0, 100, 100))
    scenario.batch_max, scenario.payload_bytes_max = 8, 0
    scenario.write_units = scenario.read_units = 60
    scenario.core["inflight_messages_max"] = 3
    scenario.fault_units = random.choice((300, 600, 900))
    scenario.outage_units_max = random.choice((600, 1_500))
    scenario.delay_units_max = random.choice((10, 30))
    scenario.faults.update(crash_leader=30, isolate_leader=30, transfer=10)


def _respect_lease_assumptions(scenario: Scenario, random: Random) -> None:
    """Disable the faults that leases assume away: bad clocks, pauses and forced elections."""
    scenario.clock_error = random.choice((0.0, 0.1))
    scenario.core["election_ticks"] = 10
    # Isolate leaders often while they serve reads, to expose leases that last too long.
    scenario.read_units = 20
    scenario.outage_units_max = 2_500
    scenario.faults["isolate_leader"] = 20
    for fault in ("pause", "clock", "campaign", "forget_leader"):
        scenario.faults[fault] = 0
