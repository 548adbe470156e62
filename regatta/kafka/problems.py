"""Reports the problems of topics, for /readyz and for the node's status."""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

from regatta.kafka.obstacles import STATES
from regatta.kafka.outdated import refill_advice
from regatta.kafka.topic import Topic
from regatta.pb.regatta_pb2 import TopicProblem


def notices(topics: Sequence[Topic]) -> Iterator[str]:
    """Yield a line for each kind of problem. They name no topics, since anybody may read them."""
    if count := sum(topic.ttl_differs for topic in topics):
        tables = "1 table has" if count == 1 else f"{count} tables have"
        yield f"{tables} keys stored with a TTL other than --kafka.ttl: see the log"
    if count := sum(topic.is_outdated for topic in topics):
        tables = "1 table needs" if count == 1 else f"{count} tables need"
        yield f"{tables} a refill, since the decoding was corrected: see the log"
    obstacles = [topic.obstacle for topic in topics]
    for cause, count in Counter(obstacle.cause for obstacle in obstacles if obstacle).items():
        subject = "1 topic is" if count == 1 else f"{count} topics are"
        yield f"{subject} {STATES[cause]}: see the log"


def topic_problems(topic: Topic) -> Iterator[TopicProblem]:
    """Yield the problems of a topic."""
    problem = partial(TopicProblem, topic=topic.name, table=topic.settings.table)
    if obstacle := topic.obstacle:
        is_blocked = not obstacle.is_planned
        yield problem(reason=obstacle.cause, message=obstacle.text, is_blocked=is_blocked)
    if topic.is_outdated:
        yield problem(reason="outdated", message=refill_advice(topic.settings))
