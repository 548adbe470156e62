package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const (
	// Longer than an election, and shorter than the longest pause of a node. Each write that times
	// out makes the search for a linearization more expensive.
	requestTimeout = 2 * time.Second
	// Only ends a hang.
	overtime = 2 * time.Minute
)

var kinds = map[string]traffic.Traffic{
	"kubernetes": traffic.Kubernetes,
	"leases":     traffic.EtcdPutDeleteLease,
}

// record sends reads, writes, watches and compactions, while one more client of each node watches
// all keys up to the last write.
func record(kind string, duration time.Duration, urls []string) (*history, error) {
	if kinds[kind] == nil {
		return nil, fmt.Errorf("unknown traffic %q", kind)
	}
	traffic.RequestTimeout = requestTimeout
	ctx, cancel := context.WithTimeout(context.Background(), duration+overtime)
	defer cancel()
	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	firstRevision, err := revisionOfEmptyStore(ctx, urls, clients)
	if err != nil {
		return nil, err
	}

	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: urls, MaxRevisionChan: lastRevision, ClientSet: clients,
		})
	}()
	if err := send(ctx, kinds[kind], duration, urls, clients); err != nil {
		return nil, err
	}
	revision, err := writeLast(ctx, urls, clients)
	if err != nil {
		return nil, err
	}
	lastRevision <- revision
	select {
	case err := <-watched:
		if err != nil {
			return nil, err
		}
	case <-ctx.Done():
		return nil, errors.New("a watch of all keys did not receive the last write")
	}
	return historyOf(clients.Reports(), kinds[kind].ExpectUniqueRevision(), firstRevision), nil
}

// revisionOfEmptyStore returns the revision that the history starts from.
func revisionOfEmptyStore(ctx context.Context, urls []string, clients *client.ClientSet) (int64, error) {
	reader, err := clients.NewClient(urls)
	if err != nil {
		return 0, err
	}
	response, err := reader.Range(ctx, "key", "kez", 0, 0, false)
	if err != nil {
		return 0, err
	}
	if response.Count > 0 {
		return 0, errors.New("the store is not empty")
	}
	return response.Header.Revision, nil
}

// send runs the clients of one kind of traffic, and waits until they have stopped.
func send(ctx context.Context, kind traffic.Traffic, duration time.Duration, urls []string, clients *client.ClientSet) error {
	var running sync.WaitGroup
	defer running.Wait()
	finish := make(chan struct{})
	time.AfterFunc(duration, func() { close(finish) })

	profile := traffic.KeyValueHigh
	calls := traffic.RunTrafficLoopParam{
		Finish:                             finish,
		IDs:                                clients.IdentityProvider(),
		KeyStore:                           traffic.NewKeyStore(10, "key"),
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		QPSLimiter:                         rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS),
		Storage:                            traffic.NewKubernetesStorage(),
	}
	watches := traffic.RunWatchLoopParam{
		Config:     traffic.WatchDefault,
		Finish:     finish,
		KeyStore:   calls.KeyStore,
		Logger:     zap.NewNop(),
		QPSLimiter: calls.QPSLimiter,
		Storage:    calls.Storage,
	}
	compactions := traffic.RunCompactLoopParam{Finish: finish, Period: traffic.CompactionDefault.Period}
	return errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, &running, &profile, urls, clients, kind, calls),
		traffic.SimulateWatchTraffic(ctx, &running, &watches.Config, urls, clients, kind, watches),
		traffic.SimulateCompactionTraffic(ctx, &running, &traffic.CompactionDefault, urls, clients, kind, compactions),
	)
}

// writeLast retries a write until it is acknowledged, and returns its revision.
func writeLast(ctx context.Context, urls []string, clients *client.ClientSet) (int64, error) {
	writer, err := clients.NewClient(urls)
	if err != nil {
		return 0, err
	}
	for attempt := 0; ; attempt++ {
		response, err := writer.Put(ctx, "last", fmt.Sprint(attempt))
		if err == nil {
			return response.Header.Revision, nil
		}
		if ctx.Err() != nil {
			return 0, fmt.Errorf("the last write failed: %w", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
