"""Three examples of each command, for its help and `regatta cheat`."""

# Each example is a description and a command line.
EXAMPLES = {
    "get": (
        ("print a value", "regatta get users ada"),
        ("save an earlier value, byte for byte", "regatta get users ada --at '10m ago' >ada.json"),
        ("print several values with their revisions", "regatta get users ada bob -o table"),
    ),
    "put": (
        ("store a value", "regatta put users ada 1"),
        ("store a file", "regatta put pictures ada @ada.png"),
        ("store a value that expires in a minute", "regatta put users ada 1 --ttl=1m"),
    ),
    "del": (
        ("delete keys", "regatta del users ada bob"),
        ("delete keys by prefix, after confirmation", "regatta del users --prefix eu/"),
        ("delete keys by prefix, without confirmation", "regatta del users --prefix eu/ --yes"),
    ),
    "scan": (
        ("print all keys and values", "regatta scan users"),
        ("count the keys that begin with eu/", "regatta scan users --prefix eu/ --count"),
        (
            "run a command for every key, even keys with special characters",
            "regatta scan users --keys -o raw0 | xargs -0 -n1 echo",
        ),
    ),
    "watch": (
        ("print changes until Ctrl-C", "regatta watch users"),
        ("print the current keys, then changes", "regatta watch users --prefix eu/ --state"),
        (
            "reload a server when its settings change",
            "regatta watch config nginx.conf --exec 'systemctl reload nginx'",
        ),
    ),
    "txn": (
        (
            "write two keys atomically",
            r"printf 'then put ada 1\nthen put bob 2\n' | regatta txn users",
        ),
        (
            "compare and swap a value",
            r"printf 'if ada == 1\nthen put ada 2\nelse get ada\n' | regatta txn users",
        ),
        ("run a transaction from a file", "regatta txn users steps.txt"),
    ),
    "incr": (
        ("increment a counter", "regatta incr counters visits"),
        ("add 10", "regatta incr counters visits 10"),
        ("subtract 1", "regatta incr counters visits -1"),
    ),
    "touch": (
        ("renew a key's TTL", "regatta touch users ada --ttl=1m"),
        ("renew several keys", "regatta touch users ada bob --ttl=1m"),
        ("renew all keys that begin with eu/", "regatta touch users --prefix eu/ --ttl=1m"),
    ),
    "lock": (
        ("run a command on one machine at a time", "regatta lock backup -- echo ada"),
        ("fail at once if the lock is held", "regatta lock backup --max-wait=0 -- echo ada"),
        (
            "release the lock quickly if this machine fails",
            "regatta lock backup --ttl=5s -- echo ada",
        ),
    ),
    "load": (
        ("load a dump", "regatta load users users.jsonl"),
        ("load one key", """echo '{"key": "ada", "value": "1"}' | regatta load users"""),
        ("copy a table", "regatta dump users | regatta load people"),
    ),
    "dump": (
        ("write a table to a file", "regatta dump users >users.jsonl"),
        ("write the keys that begin with eu/ as CSV", "regatta dump users --prefix eu/ -o csv"),
        ("compare two tables", "diff <(regatta dump users) <(regatta dump people)"),
    ),
    "sync": (
        ("store the files that have changed", "regatta sync config ./config"),
        ("also delete keys that have no file", "regatta sync config ./app --prefix app/ --delete"),
        (
            "fail if keys and files differ, without showing values",
            "regatta sync config ./config --delete --dry-run --exit-code --keys",
        ),
    ),
    "history": (
        ("show who changed a key, and when", "regatta history users ada"),
        ("find the revision that undoes a mistake", "regatta history users --prefix eu/"),
        ("export the changes of the last hour", "regatta history users --since '1h ago' -o jsonl"),
    ),
    "diff": (
        ("show what has changed in ten minutes", "regatta diff users --since '10m ago'"),
        ("compare two revisions of a key", "regatta diff users ada --since 120 --until 135"),
        ("list the keys changed since 14:02", "regatta diff users --since 14:02 --keys"),
    ),
    "rollback": (
        ("bring back deleted keys", "regatta rollback users --prefix eu/ --to 1234"),
        ("preview the rollback of a table", "regatta rollback users --to 14:02 --dry-run"),
        ("roll back a key without confirmation", "regatta rollback users ada --to '5m ago' --yes"),
    ),
    "compact": (
        ("drop all history of a table", "regatta compact users"),
        ("keep only the last hour", "regatta compact users --before '1h ago'"),
        ("drop history without confirmation", "regatta compact users --before 1234 --yes"),
    ),
    "tables": (
        ("create an empty table", "regatta tables create users"),
        ("keep a table's history for a week", "regatta tables set-retention users --retention=7d"),
        ("delete a table and all its keys", "regatta tables delete users"),
    ),
    "status": (
        ("show a node and its tables", "regatta status"),
        ("refresh the status continuously", "regatta status --watch"),
        ("show the health of all nodes in the cluster", "regatta status --all"),
    ),
    "hash": (
        ("hash all tables", "regatta hash"),
        ("hash one table", "regatta hash users"),
        (
            "hash another node's data, to compare",
            "regatta hash --address=https://kv2.example.com:8443",
        ),
    ),
    "bench": (
        ("measure single-key reads", "regatta bench read"),
        ("run 90% reads and 10% writes for a minute", "regatta bench mixed --duration=1m"),
        ("send one request at a time", "regatta bench write --connections=1 --streams=1"),
    ),
    "replication": (
        ("show the lag of a follower cluster", "regatta replication status"),
        ("pause replication of a table", "regatta replication hold prices"),
        ("move the writes to a follower cluster", "regatta replication switchover"),
    ),
    "members": (
        ("show all nodes", "regatta members list"),
        ("add a fourth node", "regatta members add 4 10.0.0.4:5012 --wait"),
        ("replace a lost node with a new one", "regatta members replace 2 5 10.0.0.5:5012"),
    ),
    "backup": (
        ("back up all tables to a directory", "regatta backup --dir=backups"),
        (
            "add the changes since the last backup, and verify it",
            "regatta backup --dir=backups --incremental --verify",
        ),
        (
            "add to a daily full backup in S3, and keep those of a week",
            "regatta backup s3://backups/prod --incremental --full-every=24h --keep=7",
        ),
    ),
    "restore": (
        ("restore all tables", "regatta restore --dir=backups"),
        (
            "restore one table as it was at 14:02, beside the original",
            "regatta restore --dir=backups --table=users --to=14:02 --as=old-users",
        ),
        ("list the backups in S3", "regatta restore s3://backups/prod --list"),
    ),
    "migrate-etcd": (
        ("check that etcd can be copied", "regatta migrate-etcd http://127.0.0.1:2379 --dry-run"),
        ("copy etcd into the table etcd", "regatta migrate-etcd http://127.0.0.1:2379"),
        (
            "use TLS, and ask for a user's password",
            "regatta migrate-etcd https://etcd.example.com:2379 --etcd-ca=ca.crt --etcd-user=root",
        ),
    ),
    "check": (
        ("check the directories of a stopped node", "regatta check"),
        ("use a node's configuration file", "regatta check --config=/etc/regatta/config.yaml"),
        ("check a copy of the directories", "regatta check --raft.node-host-dir=raft"),
    ),
    "replicas": (
        (
            "create a cluster of three new nodes",
            "regatta replicas init 3 --raft.address-pattern=127.0.0.1:501{} --timeout=1",
        ),
        (
            "remove all members but the first, before you stop them",
            "regatta replicas scale 1 --raft.address-pattern=127.0.0.1:501{} --timeout=1",
        ),
        (
            "use a node's configuration file",
            "regatta replicas scale 3 --config=/etc/regatta/config.yaml",
        ),
    ),
    "recover": (
        ("show what a stopped node's data contains", "regatta recover --dry-run"),
        (
            "start a new cluster from that data",
            "regatta recover --force-new-cluster --raft.cluster-id=2",
        ),
        (
            "use a service's configuration file",
            "regatta recover --dry-run --config=/etc/regatta/config.yaml",
        ),
    ),
    "cert": (
        ("create a CA", "regatta cert ca"),
        ("create a node's certificates", "regatta cert node kv.example.com localhost"),
        ("create a client certificate", "regatta cert client orders"),
    ),
    "report": (
        ("collect diagnostics from the local node", "regatta report"),
        (
            "use another configuration file, and include the log",
            "regatta report --config=node.yaml --log=node.log",
        ),
        (
            "authenticate with a client certificate",
            "regatta report --cert=client.crt --key=client.key",
        ),
    ),
    "version": (
        ("print the version", "regatta version"),
        ("print it as JSON", "regatta version -o json"),
        ("print only its number", "regatta version -o json | jq -r .version"),
    ),
    "demo": (
        ("run a node with a sample table", "regatta demo"),
        ("listen on a specific port", "regatta demo --port=9000"),
        ("run in the background, until `kill %1`", "regatta demo &"),
    ),
    "context": (
        ("save a node's address", "regatta context set home --address=http://localhost:8080"),
        ("switch to a context", "regatta context use home"),
        ("list all contexts", "regatta context"),
    ),
    "completion": (
        ("install for new bash sessions", "regatta completion bash >~/.bash_completion"),
        ("enable in the current bash session", 'eval "$(regatta completion bash)"'),
        ("install for fish", "regatta completion fish >~/.config/fish/completions/regatta.fish"),
    ),
}


def examples_of(prog: str) -> list[tuple[str, str]]:
    """Return the examples for the help of a command or an action, such as "regatta tables list"."""
    command, _, action = prog.removeprefix("regatta ").partition(" ")
    found = EXAMPLES.get(command, ())
    return [(text, line) for text, line in found if not action or f"{prog} " in f"{line} "]
