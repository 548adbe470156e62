"""Replication between clusters.

The leader cluster's side starts in `sending`. The follower cluster's side starts in
`follower_node`, and `followed_table` proposes each batch. `switchover`, `promotion` and `rewinding`
change which cluster accepts the writes. `go_regatta` speaks the protocol of Go Regatta.
"""
