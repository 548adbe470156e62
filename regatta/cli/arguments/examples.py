"""Three examples of each command, for its help and `regatta cheat`."""

# What an example does, and the example.
EXAMPLES = {
    "get": (
        ("print a value", "regatta get users ada"),
        ("copy it to a file, byte for byte", "regatta get users ada >ada.json"),
        ("print several, with their revisions", "regatta get users ada bob -o table"),
    ),
    "put": (
        ("store a value", "regatta put users ada 1"),
        ("store a file", "regatta put pictures ada @ada.png"),
        ("store it for a minute", "regatta put users ada 1 --ttl=1m"),
    ),
    "del": (
        ("delete keys", "regatta del users ada bob"),
        ("delete all that begin with eu/, after a question", "regatta del users --prefix eu/"),
        ("the same in a script", "regatta del users --prefix eu/ --yes"),
    ),
    "scan": (
        ("print all pairs", "regatta scan users"),
        ("count the keys that begin with eu/", "regatta scan users --prefix eu/ --count"),
        (
            "do something with every key, whatever is in it",
            "regatta scan users --keys -o raw0 | xargs -0 -n1 echo",
        ),
    ),
    "watch": (
        ("print changes until Ctrl-C", "regatta watch users"),
        ("print what is there before", "regatta watch users --prefix eu/ --state"),
        (
            "reload a server when its settings change",
            "regatta watch config nginx.conf --exec 'systemctl reload nginx'",
        ),
    ),
    "txn": (
        (
            "write two keys in one step",
            r"printf 'then put ada 1\nthen put bob 2\n' | regatta txn users",
        ),
        (
            "change a value only if it is still the old one",
            r"printf 'if ada == 1\nthen put ada 2\nelse get ada\n' | regatta txn users",
        ),
        ("do what a file says", "regatta txn users steps.txt"),
    ),
    "incr": (
        ("count", "regatta incr counters visits"),
        ("add more", "regatta incr counters visits 10"),
        ("subtract", "regatta incr counters visits -1"),
    ),
    "touch": (
        ("renew a key", "regatta touch users ada --ttl=1m"),
        ("renew several", "regatta touch users ada bob --ttl=1m"),
        ("renew all that begin with eu/", "regatta touch users --prefix eu/ --ttl=1m"),
    ),
    "lock": (
        ("run a command on one machine at a time", "regatta lock backup -- echo ada"),
        ("give up if somebody else has the lock", "regatta lock backup --wait=0 -- echo ada"),
        (
            "let others have it soon if this machine fails",
            "regatta lock backup --ttl=5s -- echo ada",
        ),
    ),
    "load": (
        ("store what a dump has", "regatta load users users.jsonl"),
        ("store a pair", """echo '{"key": "ada", "value": "1"}' | regatta load users"""),
        ("copy a table", "regatta dump users | regatta load people"),
    ),
    "dump": (
        ("write a table to a file", "regatta dump users >users.jsonl"),
        ("the same, compressed", "regatta dump users | gzip >users.jsonl.gz"),
        ("compare two tables", "diff <(regatta dump users) <(regatta dump people)"),
    ),
    "tables": (
        ("list all tables", "regatta tables"),
        ("make an empty one", "regatta tables create users"),
        ("delete one with all keys", "regatta tables delete users"),
    ),
    "status": (
        ("show a node and its tables", "regatta status"),
        ("show it all the time", "regatta status --watch"),
        ("show how all nodes of its cluster are", "regatta status --all"),
    ),
    "hash": (
        ("of all tables", "regatta hash"),
        ("of one", "regatta hash users"),
        ("of another node, to compare them", "regatta hash --address=https://kv2.example.com:8443"),
    ),
    "bench": (
        ("single reads", "regatta bench read"),
        ("nine reads to one write, for a minute", "regatta bench mixed --duration=1m"),
        ("one call at a time", "regatta bench write --connections=1 --streams=1"),
    ),
    "replication": (
        ("how far a follower is behind", "regatta replication status"),
        ("keep a table as it is", "regatta replication hold prices"),
        ("let it follow again", "regatta replication release prices"),
    ),
    "members": (
        ("show all nodes", "regatta members list"),
        ("take a fourth one in", "regatta members add 4 10.0.0.4:5012 --wait"),
        ("have a new one take a lost one's place", "regatta members replace 2 5 10.0.0.5:5012"),
    ),
    "backup": (
        ("write all tables to a directory", "regatta backup --dir=backups"),
        ("add what has changed since", "regatta backup --dir=backups --incremental"),
        ("write only one", "regatta backup --dir=backups --table=users"),
    ),
    "restore": (
        ("put all tables back", "regatta restore --dir=backups"),
        ("put back only one", "regatta restore --dir=backups --table=users"),
        ("give up what was begun", "regatta restore --dir=backups --give-up"),
    ),
    "check": (
        ("look at the directories of a stopped node", "regatta check"),
        ("at those of another one", "regatta check --config=/etc/regatta/config.yaml"),
        ("at copies of them", "regatta check --raft.node-host-dir=raft"),
    ),
    "recover": (
        ("see what a stopped node has", "regatta recover --dry-run"),
        (
            "begin a new cluster with it",
            "regatta recover --force-new-cluster --raft.cluster-id=2",
        ),
        (
            "with the settings of a service",
            "regatta recover --dry-run --config=/etc/regatta/config.yaml",
        ),
    ),
    "cert": (
        ("make an authority", "regatta cert ca"),
        ("make a node's certificates", "regatta cert node kv.example.com localhost"),
        ("make a client's", "regatta cert client orders"),
    ),
    "report": (
        ("write all that there is of this machine's node", "regatta report"),
        (
            "of one whose settings are elsewhere, and its log as well",
            "regatta report --config=node.yaml --log=node.log",
        ),
        (
            "where it asks for a certificate",
            "regatta report --cert=client.crt --key=client.key",
        ),
    ),
    "demo": (
        ("run a node with a sample table", "regatta demo"),
        ("at a port of your choice", "regatta demo --port=9000"),
        ("in the background, until `kill %1`", "regatta demo &"),
    ),
    "context": (
        ("keep a node's address", "regatta context set home --address=http://localhost:8080"),
        ("go over to another one", "regatta context use home"),
        ("see all", "regatta context"),
    ),
    "completion": (
        ("for bash, from the next terminal on", "regatta completion bash >~/.bash_completion"),
        ("for this bash alone", 'eval "$(regatta completion bash)"'),
        ("for fish", "regatta completion fish >~/.config/fish/completions/regatta.fish"),
    ),
}
