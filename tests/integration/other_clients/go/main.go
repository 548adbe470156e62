// Command clients calls a cluster as Regatta's Go client does, and says of each case that it holds.
//
// It compresses every message with snappy, sends each call to the next node, waits for 30 seconds at
// most, and asks every 30 seconds whether the nodes are there. The environment says how to reach them:
//
//	REGATTA_ADDRESSES    host:port of each node, with commas between them
//	REGATTA_CA           certificate of who has signed theirs
//	REGATTA_CERTIFICATE  of this client, and REGATTA_KEY its key; none by default
//	REGATTA_TOKEN        sent with each call; none by default
//	REGATTA_IDLE         how long the last case waits without a call, such as 100s; 0s by default
package main

import (
	"fmt"
	"os"
	"time"
)

func main() {
	connection, err := connect()
	if err != nil {
		fail("no connection", err)
	}
	defer connection.Close()
	nodes := newNodes(connection)
	for _, one := range cases {
		start := time.Now()
		if err := one.run(nodes); err != nil {
			fail(one.claim, err)
		}
		fmt.Printf("%5d ms  %s\n", time.Since(start).Milliseconds(), one.claim)
	}
}

func fail(claim string, err error) {
	fmt.Fprintf(os.Stderr, "not true: %s: %v\n", claim, err)
	os.Exit(1)
}
