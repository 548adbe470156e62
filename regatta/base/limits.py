"""Limits that several modules share or operators may ask about, each with its unit in its name."""

import os

KIB = 1024
MIB = 1024 * KIB

table_name_bytes_max = 255
member_name_max = 255  # characters in the name of a node or a cluster
# Flag defaults. A table takes 7 KB of memory and adds up to 0.2 ms to each start. Applications use
# tens or hundreds of tables, and create them all at once.
tables_max = 10_000
tables_made_per_second_max = 100
tables_made_burst_s = 10.0  # seconds of unused allowance that can be spent in one burst
tables_made_together_max = 16  # created at a time, each in about 0.2 ms of the event loop
key_bytes_max = 1024
value_bytes_max = 2 * MIB
ttl_ms_max = 100 * 365 * 86_400_000  # the TTL of a key

request_bytes_max = 4 * MIB  # one gRPC message from a client
rest_body_bytes_max = 8 * MIB
# The JSON parser holds the GIL until it has read the whole body. These limits keep that to about
# 5 ms. Valid requests have a dozen values, and at most 120,000 escapes: 2 MiB in base64 with every
# slash and line break escaped.
json_on_loop_bytes_max = 4 * KIB  # parsed in the event loop in 0.4 ms; longer ones in a thread
json_depth_max = 32  # nested objects and arrays
json_values_max = 10_000
json_number_bytes_max = 1000
json_converted_max = 200_000  # escapes, and bytes of non-ASCII characters
# Fields of a protobuf message, excluding a transaction's operations. Valid requests have about
# ten; unknown fields are skipped each time that a request is parsed.
request_fields_max = 10_000
short_request_bytes_max = 4 * KIB  # for methods whose requests have at most a name or a number

# The highest revision to which a table can be raised on request, and by a restore or recovery.
# Clients that hold numbers as doubles are exact up to 2**53, which is about 9 * 10**15.
raised_revision_max = 5 * 10**15
revision_floor_max = 8 * 10**15
short_revisions_end = 10**14  # Lua prints numbers with 14 digits
# The most writes that a node is assumed to miss. A promotion or recovery skips more revisions.
lost_writes_max = 10**10

# A page of a range ends before the key-value pair that would make it larger than this.
page_bytes_max = 4 * MIB - KIB
# Flag default: comparisons and operations in both branches of a transaction. Checking this many
# takes 2 ms of the event loop, executing them 40 ms of the data thread.
txn_operations_max = 10_000
# The response to a transaction. A transaction that would exceed it is rejected and changes nothing.
txn_response_bytes_max = 16 * MIB
# A read-only transaction is rejected if its ranges and comparisons read more than this.
txn_pairs_max = 1_000_000
txn_read_bytes_max = 256 * MIB  # of records whose values are read, not only counted
# Keys that one step of a range delete deletes, or returns as previous values: about 15 ms of the
# data thread, or 40 ms with the response. An error message of the state machine repeats the number.
delete_step_pairs_max = 150_000
touch_step_pairs_max = 10_000  # keys of a range that one step renews: about 30 ms
expiry_step_pairs_max = 1000  # expired keys that one entry deletes
expiry_step_bytes_max = 64 * KIB  # total size of these keys
expiry_pairs_per_s = 10_000  # while clients write, plus one for each new expiry time
renewal_hold_s_max = 0.05  # how long a renewal waits to be batched with others, under load
renewal_held_ttl_ms_min = 4000  # renewals with a shorter TTL do not wait
# Watchers get a deleted range as a list of keys if it has at most this many. The byte limit covers
# all ranges that one entry deletes; the keys are stored as long as the entry is in the log.
deleted_keys_max = 1000
deleted_keys_bytes_max = 64 * KIB
# A write transaction blocks all other writes. These limits keep it to 50 ms.
txn_compare_pairs_max = 10_000  # read by its comparisons
txn_write_pairs_max = 100_000  # read or written by its operations
txn_operation_pairs = 5  # added to that count for each operation, besides the keys of its range
txn_write_read_bytes_max = 64 * MIB
write_freed_bytes_max = 1024 * MIB  # of records that are deleted or replaced

# Share of the memory of the machine, or of the process's cgroup, for the requests and responses of
# all connections. The rest is for the data, queued writes and Python.
memory_share = 0.25
memory_bytes_min = 32 * MIB  # lower bound of the memory limit
# Requests of one connection that are incomplete or await a response. The second limit covers only
# requests above the 64 KiB that each stream may send before the node grants it more.
connection_received_bytes_max = 32 * MIB
connection_large_bytes_max = 16 * MIB
# Responses of one connection that are complete but not sent. Further calls wait once the limit is
# reached; a response is never cut at the limit. The first limit is above one page, so an unread
# page does not delay the client's other calls. While much is unsent on all connections, the second
# applies, unless the client has read much recently. The third is for clients that are not reading.
connection_unsent_bytes_max = 4 * MIB + 256 * KIB
connection_unsent_busy_bytes_max = MIB
connection_stalled_bytes_max = 256 * KIB
# Long-lived streams that the client does not read never delay its other calls. Up to this size,
# they do not delay its other streams either.
connection_unread_streams_bytes_max = 32 * MIB
connection_making_bytes_max = 4 * MIB  # responses being built: a page, or those of one transaction
connection_waiting_bytes_max = 16 * MIB  # requests that wait for memory for their responses
header_list_bytes_max = 16 * KIB
# An error's details repeat its message. Both must fit into the 4 KiB that nginx has for headers.
grpc_message_bytes_max = 1200  # percent-encoded
error_metadata_bytes_max = 400  # of a value
http1_head_bytes_max = 64 * KIB  # the request line, headers and trailers of an HTTP/1.1 request
authorization_bytes_max = KIB  # of the authorization header; each connection caches one
access_file_bytes_max = MIB
access_grants_max = 100  # per subject; each operation of a transaction is checked against all
access_check_interval_s = 1.0  # between checks whether the ACL file has changed
denied_lines_max = 10  # log lines about denied requests per denied_lines_s
denied_lines_s = 10.0
header_list_abuse_bytes = 4 * header_list_bytes_max  # closes the connection
header_lists_refused_max = 100  # oversized header lists before the connection is closed

# Default limit for the connections of all clients. It is lowered if they would need more than an
# eighth of the memory, at 64 KiB each with TLS, or more file descriptors than are available.
connections_max = 10_000
connections_memory_share = 0.125
connection_bytes = 64 * KIB
connections_min = 16
descriptors_reserved = 320  # for storage, Kafka, logs, and 256 connections to the admin port
admin_port_descriptors = 24  # of these, always kept free for the admin port
streams_max = 1_000  # open streams of a connection
streams_flag_max = 100_000  # the highest value that the flag accepts
handshakes_max = 256  # at once, each about 0.7 ms of the event loop; a new one ends the oldest
slots_examined_max = 64  # connections examined to find one to close

# Requests and responses that make no progress for this long are cancelled. Progress is at least a
# sixteenth of the bytes that the node holds for them.
headers_s_max = 10.0  # to receive a whole header block
request_idle_s_max = 30.0
half_closed_wait_s_max = 2.0  # for a watch or a long poll, once its client has closed its side
response_idle_s_max = 60.0
response_idle_tight_s_max = 10.0  # under memory pressure
queue_s_max = 600.0  # how long a call may be queued after other calls of its connection
socket_unsent_bytes_max = 256 * KIB  # in the kernel's send buffer of a connection
sweep_interval_s = 1.0  # between checks of connections with unfinished requests and responses
sweep_streams_max = 5_000  # checked in one iteration of the event loop; the rest in the next ones
evicted_bytes_min = 64 * KIB  # connections that hold less are not closed to free memory
body_progress_bytes_min = 16 * KIB  # of an HTTP/1.1 body per request_idle_s_max, unless it ends
body_s_max = 600.0  # for the whole body
http1_idle_s_max = 600.0  # between requests
http1_pipelined_max = 128  # requests of one connection in one iteration of the event loop
http1_buffered_bytes_max = 64 * KIB  # of pipelined requests, at which reading pauses
list_limit_default = 1000  # keys in a page of a list over REST
entity_tags_max = 32  # in If-Match or If-None-Match; for a write, each may take a transaction
url_parameters_max = 500  # of a resource route, such as the keys of a multi-key read
# Clients may send a keepalive PING every 30 s, less some tolerance for timers and the network, and
# one after each response.
ping_interval_s_min = 27.0
early_pings_max = 2  # then the connection is closed
call_s_max = 600.0  # longer client deadlines are capped at this

read_timeout_s = 5.0  # for calls without a deadline of their own
write_timeout_s = 60.0
# How long a read that accepts stale data waits for the leader to say whether a new table exists.
learn_tables_s_max = 1.0
scan_idle_s_max = 60.0  # IterateRange without progress
scan_total_s_max = 600.0  # one read snapshot
stop_grace_s = 30.0  # for calls in flight at shutdown
health_watch_stop_s = 0.1  # to notify health watchers of the shutdown before their streams end

# How long another Python thread may keep the GIL once the event loop wants it. A batch of reads may
# have to wait for it several times.
switch_interval_s = 0.00005
young_objects_max = 2_000  # before a garbage collection; more than the records of a Kafka poll
background_threads = 4  # for backups, copies of tables, and watchers that are behind
# Read snapshots for reads that need more than one slice. Each takes one of LMDB's 4,096 reader
# slots, and keeps pages from being reused.
snapshots_max = 256
snapshots_per_client_max = 64  # a client is a connection
snapshot_waiters_max = 8 * 1024  # calls that wait for a snapshot
snapshot_wait_s_max = 4.0  # shorter than the default deadline, so that the client gets the reason
# While clients with fewer snapshots are waiting, an older snapshot than this may be closed.
snapshot_age_s_min = 10.0
# Pages that are overwritten while a snapshot is open cannot be reused, so the file grows. A
# snapshot is closed when it pins more than this size, and more than this share of the pages in use.
snapshot_kept_bytes_max = 192 * MIB
snapshot_kept_share = 0.125
snapshot_check_interval_s = 0.05  # between checks of these limits while snapshots are open
reader_threads = 2  # for long reads, outside the event loop
read_slice_s = 0.005  # how long a reader thread works on one call before it turns to the next
grpc_timeout_s_max = 365 * 86400.0  # longer client timeouts are capped at this

workers_max = 256
# With --api.workers=auto, the node keeps a CPU for itself. With fewer CPUs than the minimum, its
# storage threads need the others.
auto_workers_cpus_min = 4
auto_workers_max = 15
worker_bytes = 256 * MIB  # of the memory for each process

# Calls that a reader process forwards to the node. One client may have at most as many in flight as
# are left for all others, and this many bytes queued for the node, plus one message for each call.
relayed_calls_max = 16_384  # of one process
relayed_bytes_max = 4 * MIB  # of one client
relay_connect_timeout_s = 5.0
worker_start_timeout_s = 30.0  # for a reader process to start serving
decoder_timeout_s = 60.0  # for the process that decodes Kafka records to start, or to respond
decoder_bytes_max = 1024 * MIB  # its memory
worker_start_failures_max = 5  # in a row, before the process is no longer restarted
# A reader process that sends no heartbeats is killed, since new connections would wait for it.
worker_heartbeat_interval_s = 5.0
worker_heartbeats_missed_max = 6  # in a row

lateness_interval_s = 0.02  # between timers that measure the event loop's lag
lateness_idle_interval_s = 0.2  # while the loop is idle

# How much the event loop reads for one call before it turns to others.
slice_pairs_max = 1000
slice_bytes_max = 64 * KIB
inline_decoding_bytes_max = 256 * KIB  # a thread decodes larger requests
response_chunk_bytes = 256 * KIB  # of a long response, copied in one iteration of the event loop
# Work limits for native reads. A range may read native_call_bytes_max of stored records, and all
# ranges of one batch of requests native_batch_bytes_max, about 0.5 ms of work. Python handlers
# take larger ranges, and read them in slices.
native_call_bytes_max = 256 * KIB
native_batch_pairs_max = 8 * slice_pairs_max
native_batch_bytes_max = 2 * MIB

# Reads of pages that are not in the page cache.
cold_s = 2.0  # after a thread has missed a page, it checks its reads and reads ahead for this long
# Reads and page checks of an event loop that is not cold. Each takes about 1 us.
cache_samples_per_s = 2000
page_loader_threads = 4  # each has up to 64 reads, or 256 KiB, at the disk
disk_waits_max = 16  # of a read on the event loop; then it is left to a reader thread
disk_waiters_bytes_max = 8 * MIB  # of memory for the reads that wait: about 20,000 single keys
disk_deadline_check_s_min = 0.01  # between two checks of their deadlines

# Python calls of all connections that begin in one iteration of the event loop. Each takes about
# 0.3 ms, and as much again in later iterations.
calls_begun_together_max = 8

# Calls of one connection that Python handles at the same time; others wait undecoded. Long-lived
# streams such as a health watch do not count. The limit is above snapshots_per_client_max.
connection_busy_calls_max = 128

# New and emptied tables that a reader adds to its cache at a time, about 0.5 ms of work. If there
# are more, it looks tables up in the catalogue.
view_tables_max = 1_000

# gc.freeze() is called once the peak table count has grown by this much: scanning 100 takes 2 ms.
tables_frozen_together = 100

leftovers_interval_s = 60.0  # between checks for unused hidden tables and unfinished deletions
emptied_lines_max = 20  # log lines about emptied tables per emptied_lines_s
emptied_lines_s = 10.0
reset_tables_together_max = 64  # entries of one Reset in the log at once; others write in between
# Groups that one iteration of the event loop handles, in about 20 us each, so that writes to very
# many tables don't block it.
slice_groups_max = 64

commit_batch_bytes_max = 64 * MIB  # written by a storage thread in one transaction
# How long a storage thread adds to a transaction; the commit takes about as long again.
commit_batch_fill_s_max = 0.02
# Long work, such as a range delete, only begins in a transaction that is younger than this.
commit_batch_fill_s_light = 0.004
journal_bytes = 64 * MIB  # less on a small disk
# How far LMDB's copy of the log may be behind the journal. Many journal batches are written to LMDB
# in one transaction, which costs little more than one batch. The journal waits meanwhile.
log_late_s_max = 0.05
log_late_bytes_max = 128 * KIB
# Committed entries that Raft followers collect for a moment, to apply them in one transaction.
delayed_apply_bytes_max = 64 * KIB
log_batch_fill_s_max = 0.001
# An environment is checkpointed after this time, or after this many bytes of new pages. A start
# replays what came after the checkpoint, and the file and the page cache grow by as much.
checkpoint_interval_s = 0.25
checkpoint_bytes_max = 32 * MIB
# A checkpoint that takes this much CPU time, as under heavy writes, also delays the journal. The
# next checkpoint then comes after this many intervals, like one that nobody waits for.
checkpoint_costly_s = 0.01
checkpoint_lazy_intervals = 4
# Space reserved after the end of each data.mdb, or a 32nd of a small disk, so that the journal can
# be copied to LMDB even after other programs have filled the disk.
file_reserve_ahead_bytes = 8 * MIB
# Compression. A table gets a dictionary if that leaves at most this share of its size.
compressed_table_bytes_min = 16 * MIB
compressed_value_bytes_min = 128
compressed_share_max = 0.8
dictionary_bytes_max = 112 * KIB
conversion_step_bytes = 256 * KIB  # about 3 ms of the data thread
conversion_pause_s = 0.01  # between steps
conversion_kept_bytes_max = 16 * MIB  # a conversion waits while a long read holds more freed pages
# For tests: compress every value of every table, even if it grows.
forces_compression = os.environ.get("REGATTA_TEST_COMPRESSES_ALL") == "1"
if forces_compression:
    compressed_table_bytes_min, compressed_share_max = 1, float("inf")
# The scrub of the data pages. A slice is about 0.5 ms of work; 16 MiB/s is 1 % of a core, and
# 100 GiB in less than two hours.
scrub_bytes_per_second = 16 * MIB  # flag default
scrub_slice_bytes = 256 * KIB
scrub_round_s_min = 10.0  # between the starts of two rounds
scrub_findings_max = 1_000  # kinds of damage logged only once; further ones are logged every time
# Queued writes; more are rejected. One table may use as much as all tables together leave free.
queue_bytes_max = 128 * MIB
queue_work_us_max = 4_000_000  # estimated time of the data thread

# A node rejects new data when the free space is below the lesser of these two.
disk_reserve_bytes_max = 256 * MIB
disk_reserve_share = 0.05  # of the file system

log_recent_bytes_max = 64 * KIB  # of a group's newest entries in memory, besides the last write
log_recent_total_bytes_max = 4 * MIB  # of all groups; with many groups, each may have less
# Flag defaults: how much of the logs a node keeps for lagging nodes. 5,000 entries are 50 ms of
# writes at the highest rate. 256 MiB is about 15 s of small writes at that rate, or minutes at
# usual rates.
log_kept_bytes = 256 * MIB  # the newest, of all tables together
log_bytes_max = 1024 * MIB  # above this, the two limits below don't apply
log_entries_min = 10_000  # of a table, before any are removed
log_entries_kept = 5_000
log_kept_share = 0.0625  # of the file system, if that is less than log_kept_bytes
log_sweep_interval_s = 1.0  # between compactions of all logs while the log is short of space
storage_timeout_s = 60.0  # how long startup and shutdown wait for a disk
close_timeout_s = 5.0  # how long shutdown waits for writes to be committed

metrics_tables_max = 1_000  # only this many tables, the oldest, have their own metrics
metrics_slice_tables = 20  # between pauses for the event loop, a fifth of a millisecond

# Connections between nodes. A frame has messages of all groups. It is larger than the first limit
# only if a single message is, since entries are never split.
replica_set_max = 9  # nodes that --raft.address-pattern names
join_block_s = 300.0  # after a scale-down, until the removed ordinals may join again
member_change_s_max = 15.0  # for a change that a replica set requests
peer_frame_bytes = MIB
peer_frame_bytes_max = 16 * MIB
peer_handshake_bytes_max = 4 * KIB
peer_response_bytes_max = 256 * KIB  # the response to a handshake, which lists all members
peer_handshake_s_max = 5.0  # until a connecting node has identified itself
peer_queue_bytes_max = 32 * MIB  # for one peer; the excess is dropped, and Raft resends it
peer_urgent_max = 50_000  # heartbeats and votes for one peer, exempt from the limit above
peer_inflight_bytes_max = 8 * MIB  # of one group, sent to one peer and not acknowledged
revision_wait_s_max = 5.0  # how long a read waits for a revision that another node has
catch_up_s_max = 10.0  # how long a starting node waits to catch up before it serves clients
promotion_lag_entries_max = 1_000  # per table, that a learner may lag when it becomes a voter
ready_lag_entries_max = 10_000  # per table, that a ready node may lag
# Waiting watchers get changes from memory; lagging watchers resume from the log.
watcher_unsent_bytes_max = 16 * KIB  # of messages that a waiting watcher hasn't read
feed_bytes_max = 256 * KIB  # of messages not yet delivered to all watchers of the same keys
watch_deliveries_max = 4096  # messages to watchers in one iteration of the event loop
watchers_continued_max = 64  # watchers per table that resume from the log at once
sleepers_resumed_max = 16  # long polls and event streams per table and iteration, 0.2 ms each
watch_entries_bytes_max = MIB  # of log entries read at once for a watcher that is behind
watch_newest_entries_bytes_max = 32 * MIB  # the same with newest_only, unless a response is full
searched_entries_max = 256  # of a log, backwards from a position, for the last write
searched_entries_bytes_max = 4 * MIB
crossed_swaps_max = 64  # that a watch of other keys may lag behind
pending_swaps_max = 4  # that a follower copies one by one; if it lacks more, it skips them
changed_ranges_max = 64  # that describe what a follower's new copy has changed
changed_keys_s_max = 2.0  # for finding them in the log; otherwise the follower's watches start over
compacted_backlog_bytes_max = MIB  # of log entries, by which a watch may lag behind a compaction
watch_progress_wait_s = 1.0  # for the leader to confirm that a watcher is up to date
watch_confirmation_s_max = 3.0  # for a watcher to reach a confirmed entry; then no lag is reported
watch_resume_wait_s = 4.0  # for the position of a watch; clients leave a silent node after 6 s
transfer_entries_bytes_max = 4 * MIB  # of log entries sent with one chunk of a snapshot transfer
transfer_bytes_per_second = 128 * MIB  # of all snapshot transfers that a node sends
transfers_at_once_max = 2  # snapshot transfers that a node receives at once
transfer_response_s_max = 30.0  # for one chunk
chunk_log_hold_s = 30.0  # how long the log is kept for the next chunk of a transfer or a full copy
transfer_offer_s = 1.0  # between offers of a snapshot to a lagging member
transfer_retry_s_max = 2.0  # until a failed snapshot transfer resumes
compared_part_bytes = 8 * MIB  # of a table, which all nodes read as of one entry: about 6 ms
compared_at_once_max = 8  # parts that wait to be read on a node
compared_parts_max = 1_000  # of all tables, for which late results of nodes are accepted
compare_pause_s = 2.0  # between two parts of tables that a node leads
compare_again_s = 60.0  # from startup, or from a mismatch, to the next comparison
compare_read_s_max = 4.0  # for a part, whose read snapshot keeps pages from being reused
compare_wait_s = 5.0  # for the results of all nodes
compare_tries_max = 3  # for a part in a repair, until the nodes without a result are left out
repair_stall_s_max = 60.0  # without progress of its snapshot transfer, before a repair fails
repairs_at_once_max = 4  # of one node's replicas
repair_results_max = 100  # of ended repairs, which a node keeps for those that wait for them
transfer_hold_s_max = 2.0  # how long entries wait while a snapshot replaces a table
hand_over_s_max = 0.3  # at shutdown, for other nodes to take over the groups that this node leads
log_stall_s_max = 20.0  # without a completed sync, before a node of a cluster stops
peer_silence_s = 10.0  # without an acknowledgement from a peer, before the connection is closed
# Follower clusters. Below, "follower" and "leader" mean a node of a follower or leader cluster.
followers_max = 256  # followers connected to one node
follower_copies_max = 4  # full copies of tables that a node sends to followers at once
follower_batch_bytes = 256 * KIB  # of log entries in one response: about 10 ms of the data thread
follower_chunk_bytes = MIB  # of records, and of log entries, in one chunk of a full copy
follower_pending_bytes_max = 8 * MIB  # of changes, or of one copy, that a follower has yet to apply
follower_slice_tables = 200  # tables examined in one iteration of the event loop
follower_pause_s = 0.025  # between two responses, under heavy writes
follower_beat_s = 0.5  # between two lists of the tables that have changed
follower_look_s = 1.0  # between a follower's checks for tables whose Raft leader it has become
follower_report_s = 2.0  # between a follower's reports to its leader
follower_report_kept_s = 600.0  # how long the status lists a follower that has stopped reporting
follower_report_bytes_max = 128 * KIB
follower_lines_max = 400  # lines about downstream nodes, in a node's status and reports
follower_compare_pause_s = 0.02  # between two ranges of a table that is compared with the leader's
follower_retry_s = 1.0  # longest pause after a request or a full copy has failed
leader_silence_s_max = 10.0  # of silence, or of staleness, before a follower tries another leader
leader_quiet_s = 1.0  # until a follower probes a silent leader; as long again for the other leaders
leader_wait_s = 2.0  # how long a write waits for a connection to the leader cluster
go_regatta_slice_entries = 256  # entries converted at once, to or from Go Regatta's format
go_regatta_entry_bytes_max = 5 * MIB  # Go Regatta's log takes 6 MiB; larger changes need a snapshot
go_regatta_poll_s, go_regatta_poll_s_max = 0.01, 1.0  # after a table has changed; while it is idle
go_regatta_skipped_keys_max = 1_000  # remembered per table: Go Regatta's keys that cannot be stored
go_regatta_polls_max = 8  # at once; a response has up to 4 MiB
go_regatta_reading_s_max = 60.0  # for a Go Regatta follower to read a response
# For a whole copy; Go Regatta first writes it to a file, silently.
go_regatta_snapshot_s_max = 3600.0
follower_stall_s = 10.0  # without progress, before a table that lags counts as stalled
follower_patterns_max = 256  # in --replication.tables, and in --replication.undelayed-tables
follower_delay_s_max = 7 * 86_400.0
unknown_lag_ms = 10**12  # stands for a lag that is not known
peer_reports_wait_s = 1.0  # for the other nodes' lists of their followers
successor_addresses_max = 16
stored_addresses_max = 64  # of other clusters, in each list of the role record
address_characters_max = 300
successor_claim_s = 60.0  # how long a node remembers a promotion that nobody reports any longer
switchover_lag_s_max = 5.0  # of a follower that takes over
switchover_wait_s = 20.0  # for each step of a switchover
switchover_drain_s = 0.02  # for all nodes to learn of a hand-over, and to propose their last writes
role_poll_s = 1.0  # between two checks for an interrupted change of role
role_change_s_max = 2.0  # until an unfinished change of role makes a cluster unhealthy
gone_table_kept_s = 86_400.0  # how long a follower keeps a table that its leader no longer has
# Backups and restores of tables.
backups_at_once_max = 4  # that a node sends or receives; each takes a few MiB of memory
# Copying a chunk takes about 0.1 ms of the event loop, and each chunk is copied several times.
backup_chunk_bytes = MIB
backup_chunks_together = 8  # from one read snapshot, about 0.25 s; a new one waits for the log
backup_bytes_per_second = 32 * MIB  # of one table, so that other calls have most of the time
backup_frame_bytes = 256 * KIB
backup_timeout_s = 10.0  # for the next chunk, while it cannot be read
s3_part_bytes = 8 * MIB  # of a multipart upload, unless the table is very large; two are in memory
s3_part_bytes_max = 64 * MIB
s3_parts_max = 10_000  # S3's limit, which makes 625 GiB
s3_outage_s_max = 90.0  # for which a request is retried
s3_lease_s = 3600.0  # without progress, until a run's files count as leftovers
verify_cache_bytes = 16 * MIB  # of the changes that a verification sorts; the rest is on disk
restore_command_bytes = 256 * KIB  # of records in one entry: about 3 ms of the data thread
restore_commands_max = 8  # in the log at once
restore_timeout_s = 30.0  # without progress
restore_idle_s_max = 60.0  # without progress, while another node needs a snapshot of the table

# etcd's API. The first five are the limits of etcd itself.
etcd_request_bytes_default = 1536 * KIB  # of a write, and of a watch response that can be divided
etcd_txn_operations_default = 128  # comparisons, or operations of a branch, along nested ones
etcd_message_margin_bytes = 512 * KIB  # by which a request that is decoded may exceed a write
lease_ttl_s_min = 2
lease_ttl_s_max = 9_000_000_000
# The highest values of the flags. A log entry, with the values that it keeps, must fit into a frame
# between nodes, and a transaction into delete_step_pairs_max.
etcd_request_bytes_max = 10 * MIB
etcd_txn_operations_max = 20_000
lease_keys_bytes_max = 2 * MIB  # the keys of one lease, each with 8 bytes more: one entry ends it
etcd_txn_nested_max = 8_000  # operations and comparisons in all branches of all levels, by default
etcd_nested_txns_max = 8_000  # transactions within one; the log has a bit for the branch of each
etcd_wait_s_max = 7.0  # for a leader to confirm a read or commit a write
etcd_no_leader_s_max = 3.0  # until streams that require a leader are ended
etcd_ping_interval_s_min = 4.5  # clients may send a PING every 5 s
etcd_page_bytes = MIB  # of a long response, which is read and sent in such parts
etcd_response_bytes_max = 2**31 - 1  # gRPC clients accept no more
etcd_held_bytes_max = 32 * MIB  # built in memory: a sorted range, or the events of one revision
etcd_small_bytes_max = 64 * KIB  # of a response that is built without reserving memory
etcd_unsent_bytes_max = 256 * KIB  # of a stream; then its watches continue from the log
etcd_catch_ups_max = 4  # watches of a node that read the log at once
etcd_counts_max = 1024  # remembered counts of the ranges that paged reads continue with
etcd_watches_max = 100_000  # of a node; each takes about 1 KB
# Long-lived streams of a process: watches, renewals and waiting locks. They are refused before they
# could use up its memory for requests, where they count with less.
etcd_streams_max = 120_000
etcd_stream_bytes = 16 * KIB
etcd_idle_kept_s = 30.0  # after a change, for which a watch can start at the previous one
etcd_listed_leases_max = 500_000
etcd_progress_s_default = 5.0  # between progress notifications of an idle watch

# History.
history_retention_s_default = 24 * 3600.0
history_retention_s_max = 100 * 365 * 24 * 3600
history_bytes_default = 1024 * MIB  # for all tables of a node
history_bytes_min = MIB
history_disk_share = 0.1  # the history never takes more of the disk
history_disk_margin_share = 0.05  # it shrinks to keep this much space above the disk's reserve
history_disk_margin_bytes_max = 256 * MIB
history_trim_bytes = MIB  # freed by one step of the data thread
history_trim_records_max = 10_000  # deleted by one step
history_trim_steps_max = 64  # queued at once for one table
history_trim_interval_s = 0.1  # while tables are being written
history_hold_s = 60.0  # how long a paged read keeps its revision after each page
history_holds_max = 256  # revisions of one table that paged reads keep; more are merged
undo_protection_s = 3600.0  # how long a command's undo is protected from the trimmer
undo_grace_s = 600.0  # in addition, for the change itself
undo_heard_s_max = 2 * undo_protection_s  # in a follower cluster, whatever the leader's clock says
undo_points_max = 512  # protected at once
undo_points_per_table_max = 64
undo_listed_keys_max = request_fields_max - 10  # in one request, which has other fields too
undo_measured_max = 250_000  # undo records read to check the budget; the rest is estimated
undo_store_s_max = 5.0  # for storing a point in the catalogue
undo_learn_s_max = 0.5  # how long the trimmer waits for the points of other nodes
history_page_bytes = MIB  # a page of changes or differences ends after this size
history_changes_default = 100  # in one page
history_changes_max = 1000
history_visits_max = 1_000_000  # undo records of other keys that one page of changes skips
author_bytes_max = 255
scan_visits_max = 250_000  # keys that a stream or a diff visits in one read snapshot
rollback_listed_max = 100  # differences in the response to a rollback
rollback_forwarded_s_max = 3600.0  # for the leader cluster, if the client sets no timeout
rollback_idle_s_max = 60.0  # without progress, a staged rollback is cancelled
rollback_renewal_s_max = 300  # between two renewals of a key that a rollback must not let expire
rollback_guard_attempts_max = 2  # with each guard of a rollback's transaction
rollback_attempts_max = 3  # of a transaction whose keys expire; then it is staged

# Replacements of tables, and quotas.
replacement_operations_max = 10_000  # in one request
staging_step_keys = 2000  # copied or rolled back by one entry: about 2 ms of the data thread
staging_steps_pending_max = 2  # of those entries; writes to other tables wait behind them
swap_revisions_reserved = 10_000  # for writes during the staging; the swap skips the rest
swap_attempts_max = 30
refill_idle_s_max = 3600.0  # without a step, the staged table of a Kafka topic is discarded
replacement_idle_s_max = 600.0  # without a request, the staged table is discarded
# Differences that are written as one entry, in about 0.1 s of the data thread.
replacement_changes_max = 50_000
replacement_changes_bytes_max = 4 * MIB - 64 * KIB
quota_keys_max = 2**32 - 1
quota_bytes_max = 2**63 - 1
quota_recheck_s = 60.0  # after an upgrade, for quotas that were being set meanwhile
