package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"regatta.tests/clients/regatta/pb"
)

const (
	sentBytesMax     = 2 << 20
	receivedBytesMax = 1<<31 - 1
	roundRobin       = `{"loadBalancingConfig": [{"round_robin": {}}]}`
)

type nodes struct {
	count   int
	kv      pb.KVClient
	tables  pb.TablesClient
	cluster pb.ClusterClient
}

func newNodes(connection *grpc.ClientConn) *nodes {
	return &nodes{
		count:   len(addresses()),
		kv:      pb.NewKVClient(connection),
		tables:  pb.NewTablesClient(connection),
		cluster: pb.NewClusterClient(connection),
	}
}

func addresses() []string {
	return strings.Split(os.Getenv("REGATTA_ADDRESSES"), ",")
}

func connect() (*grpc.ClientConn, error) {
	secured, err := secured()
	if err != nil {
		return nil, err
	}
	known := manual.NewBuilderWithScheme("nodes")
	var state resolver.State
	for _, address := range addresses() {
		state.Endpoints = append(state.Endpoints, resolver.Endpoint{
			Addresses: []resolver.Address{{Addr: address}},
		})
	}
	known.InitialState(state)
	options := []grpc.DialOption{
		grpc.WithResolvers(known),
		grpc.WithTransportCredentials(secured),
		grpc.WithDefaultServiceConfig(roundRobin),
		grpc.WithDefaultCallOptions(
			grpc.UseCompressor(framedSnappy{}.Name()),
			grpc.WaitForReady(true),
			grpc.MaxCallSendMsgSize(sentBytesMax),
			grpc.MaxCallRecvMsgSize(receivedBytesMax),
		),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:                30 * time.Second,
			PermitWithoutStream: true,
		}),
	}
	if text := os.Getenv("REGATTA_TOKEN"); text != "" {
		options = append(options, grpc.WithPerRPCCredentials(token(text)))
	}
	return grpc.NewClient("nodes:///localhost", options...)
}

func secured() (credentials.TransportCredentials, error) {
	authority, err := os.ReadFile(os.Getenv("REGATTA_CA"))
	if err != nil {
		return nil, err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	settings := &tls.Config{RootCAs: trusted}
	if path := os.Getenv("REGATTA_CERTIFICATE"); path != "" {
		own, err := tls.LoadX509KeyPair(path, os.Getenv("REGATTA_KEY"))
		if err != nil {
			return nil, err
		}
		settings.Certificates = []tls.Certificate{own}
	}
	return credentials.NewTLS(settings), nil
}

type token string

func (text token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(text)}, nil
}

func (token) RequireTransportSecurity() bool { return true }
