// Command clients uses a cluster as Regatta's Go client does, and prints each case that passes.
//
// It compresses every message with snappy, sends requests round-robin with a timeout of 30 seconds,
// and pings the nodes every 30 seconds. It is configured by these environment variables:
//
//	REGATTA_ADDRESSES    comma-separated host:port of each node
//	REGATTA_CA           CA certificate used to verify the nodes
//	REGATTA_CERTIFICATE  the client certificate, with its key in REGATTA_KEY; none by default
//	REGATTA_TOKEN        sent with each request; none by default
//	REGATTA_IDLE         how long the last case stays idle, such as 100s; 0s by default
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
	fmt.Fprintf(os.Stderr, "failed: %s: %v\n", claim, err)
	os.Exit(1)
}
