package main

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://127.0.0.1:2379"}, Context: ctx})
	check(err)
	defer client.Close()

	current, err := client.Get(ctx, "greeting")
	check(err)
	changes := client.Watch(ctx, "greeting", clientv3.WithRev(current.Header.Revision+1))

	session, err := concurrency.NewSession(client, concurrency.WithTTL(15))
	check(err)
	defer session.Close()
	lock := concurrency.NewMutex(session, "locks/greeting")
	check(lock.Lock(ctx))
	fmt.Println("Holding the lock")
	_, err = client.Put(ctx, "greeting", "Hello from Go")
	check(err)
	check(lock.Unlock(ctx))

	change := <-changes
	check(change.Err())
	for _, event := range change.Events {
		fmt.Printf("%s %s: %s\n", event.Type, event.Kv.Key, event.Kv.Value)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
