// Package embed stands in for the part of etcd's embedded server that Kubernetes' tests use.
//
// Instead of starting etcd, it connects to the address in the variable STORE_PROVIDER, and sends a
// line with the interval of progress notifications in milliseconds, or 0 for the default. The
// provider starts an empty store, sends a line with its URL, and stops the store when the
// connection is closed.
package embed

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"
)

// Config has the settings of a store. Only WatchProgressNotifyInterval has an effect.
type Config struct {
	WatchProgressNotifyInterval time.Duration

	Name, Dir, InitialCluster             string
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	ListenClientUrls, AdvertiseClientUrls []url.URL
	UnsafeNoFsync                         bool
	QuotaBackendBytes                     int64
	ZapLoggerBuilder                      any
	ClientTLSInfo                         plaintext
}

func NewConfig() *Config                             { return &Config{} }
func (*Config) InitialClusterFromName(string) string { return "" }
func NewZapLoggerBuilder(any) any                    { return nil }

type plaintext struct{}

func (plaintext) ClientConfig() (*tls.Config, error) { return nil, nil }

// Etcd is a running store.
type Etcd struct{ Server *server }

// StartEtcd returns an empty store, once it serves.
func StartEtcd(config *Config) (*Etcd, error) {
	provider, err := net.Dial("tcp", os.Getenv("STORE_PROVIDER"))
	if err != nil {
		return nil, fmt.Errorf("could not connect to STORE_PROVIDER: %w", err)
	}
	fmt.Fprintln(provider, config.WatchProgressNotifyInterval.Milliseconds())
	line, err := bufio.NewReader(provider).ReadString('\n')
	if err != nil {
		provider.Close()
		return nil, fmt.Errorf("the provider could not start a store: %w", err)
	}
	return &Etcd{&server{provider, strings.TrimSpace(line)}}, nil
}

func (e *Etcd) Close()          { e.Server.Stop() }
func (*Etcd) Err() <-chan error { return closed[error]() }

type server struct {
	provider net.Conn
	url      string
}

func (*server) ReadyNotify() <-chan struct{} { return closed[struct{}]() }
func (s *server) Stop()                      { s.provider.Close() }
func (s *server) Cluster() *server           { return s }
func (s *server) ClientURLs() []string       { return []string{s.url} }

func closed[T any]() <-chan T {
	channel := make(chan T)
	close(channel)
	return channel
}
