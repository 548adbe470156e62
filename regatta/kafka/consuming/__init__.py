"""The parts of the consumer's thread, which `regatta.kafka.consumer` assembles and runs.

Each part uses only those before it: `flows`, `stored_positions`, `assignment`, `events`, `batcher`,
`restarts`. They share the `Topic` objects. The client is an argument of their methods, since the
thread replaces it after a failure.
"""
