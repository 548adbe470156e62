package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"regatta.tests/clients/regatta/pb"
)

const (
	callTime  = 30 * time.Second
	pairCount = 10_000
	batchSize = 1_000
	valueSize = 1_300 // 12.4 MiB in all
)

var everything = []byte{0} // selects all keys when used as both key and range_end

var cases = []struct {
	claim string
	run   func(*nodes) error
}{
	{"a new table is visible on every node at once", tablesAreKnown},
	{"a write to one node is readable on the others", pairsAreRead},
	{"requests go to the nodes round-robin", nodesTakeTurns},
	{"a transaction compares and writes", transactionsCompare},
	{"errors have the codes that clients rely on", errorsHaveCodes},
	{"10,000 keys and 12 MiB arrive in pages from one snapshot", pagesAreWhole},
	{"the cluster reports its members and table status", clusterIsDescribed},
	{"an idle client stays connected", silenceIsFine},
}

func within() (context.Context, context.CancelFunc) {
	ctx := metadata.AppendToOutgoingContext(context.Background(), "client-api-version", "v0.4.2")
	return context.WithTimeout(ctx, callTime)
}

func (n *nodes) put(table, key, value string) (*pb.PutResponse, error) {
	ctx, cancel := within()
	defer cancel()
	return n.kv.Put(ctx, &pb.PutRequest{
		Table: []byte(table), Key: []byte(key), Value: []byte(value), PrevKv: true,
	})
}

func (n *nodes) read(table, key string) (*pb.RangeResponse, error) {
	ctx, cancel := within()
	defer cancel()
	return n.kv.Range(ctx, &pb.RangeRequest{
		Table: []byte(table), Key: []byte(key), Linearizable: true,
	})
}

func (n *nodes) makeTable(name string) error {
	ctx, cancel := within()
	defer cancel()
	_, err := n.tables.Create(ctx, &pb.CreateTableRequest{Name: name})
	return err
}

func tablesAreKnown(n *nodes) error {
	for number := range 10 {
		name := fmt.Sprintf("go-new-%d", number)
		if err := n.makeTable(name); err != nil {
			return err
		}
		for range n.count {
			if answer, err := n.read(name, "key"); err != nil || answer.Count != 0 {
				return fmt.Errorf("%s: %v, %v", name, answer, err)
			}
		}
		if _, err := n.put(name, "key", "value"); err != nil {
			return err
		}
	}
	ctx, cancel := within()
	defer cancel()
	if _, err := n.tables.Delete(ctx, &pb.DeleteTableRequest{Name: "go-new-0"}); err != nil {
		return err
	}
	listed, err := n.tables.List(ctx, &pb.ListTablesRequest{})
	if err != nil {
		return err
	}
	var found []string
	for _, table := range listed.Tables {
		if strings.HasPrefix(table.Name, "go-new-") {
			found = append(found, table.Name)
		}
	}
	if len(found) != 9 || found[0] != "go-new-1" {
		return fmt.Errorf("listed: %v", found)
	}
	return nil
}

func pairsAreRead(n *nodes) error {
	large := strings.Repeat("0123456789abcdef", 120_000) // 1.8 MiB
	before := ""
	for _, value := range []string{"one", "", "two", large} {
		written, err := n.put("go", "key", value)
		if err != nil {
			return err
		}
		if string(written.GetPrevKv().GetValue()) != before {
			return fmt.Errorf("the previous value was %v, not %.20q", written.PrevKv, before)
		}
		for range n.count {
			answer, err := n.read("go", "key")
			if err != nil {
				return err
			}
			if answer.Count != 1 || string(answer.Kvs[0].Value) != value {
				return fmt.Errorf("wrote %.20q, read %d keys", value, answer.Count)
			}
		}
		before = value
	}
	ctx, cancel := within()
	defer cancel()
	deletion := &pb.DeleteRangeRequest{Table: []byte("go"), Key: []byte("key"), Count: true}
	deleted, err := n.kv.DeleteRange(ctx, deletion)
	if err != nil || deleted.Deleted != 1 {
		return fmt.Errorf("deleted: %v, %v", deleted, err)
	}
	if answer, err := n.read("go", "key"); err != nil || answer.Count != 0 {
		return fmt.Errorf("after the delete: %v, %v", answer, err)
	}
	return nil
}

func nodesTakeTurns(n *nodes) error {
	calls := map[uint64]int{}
	for range 10 * n.count {
		answer, err := n.read("go", "key")
		if err != nil {
			return err
		}
		calls[answer.Header.ReplicaId]++
	}
	if len(calls) != n.count {
		return fmt.Errorf("calls by node: %v", calls)
	}
	return nil
}

func transactionsCompare(n *nodes) error {
	key := []byte("counter")
	put := func(value string) []*pb.RequestOp {
		return []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.RequestOp_Put{Key: key, Value: []byte(value)},
		}}}
	}
	isOne := &pb.Compare{Key: key, TargetUnion: &pb.Compare_Value{Value: []byte("1")}}
	request := &pb.TxnRequest{
		Table: []byte("go"), Compare: []*pb.Compare{isOne}, Success: put("2"), Failure: put("1"),
	}
	for _, expected := range []bool{false, true, false} {
		ctx, cancel := within()
		answer, err := n.kv.Txn(ctx, request)
		cancel()
		if err != nil || answer.Succeeded != expected {
			return fmt.Errorf("not %v: %v, %v", expected, answer, err)
		}
	}
	return nil
}

func errorsHaveCodes(n *nodes) error {
	_, missing := n.read("go-none", "key")
	_, nameless := n.put("", "key", "value")
	_, tooLong := n.put("go", strings.Repeat("k", 1025), "value")
	for _, one := range []struct {
		err  error
		code codes.Code
		text string
	}{
		{missing, codes.NotFound, "table not found"},
		{nameless, codes.InvalidArgument, "table must be set"},
		{tooLong, codes.FailedPrecondition, "key length exceeded max allowed value"},
		{n.makeTable("go"), codes.InvalidArgument, "table already exists"},
	} {
		seen := status.Convert(one.err)
		if seen.Code() != one.code || !strings.HasPrefix(seen.Message(), one.text) {
			return fmt.Errorf("expected %v %q, not %v", one.code, one.text, one.err)
		}
	}
	return nil
}

func (n *nodes) fill(table string) error {
	for first := 0; first < pairCount; first += batchSize {
		request := &pb.TxnRequest{Table: []byte(table)}
		for number := first; number < first+batchSize; number++ {
			value := fmt.Sprintf("%0*d", valueSize, number)
			request.Success = append(request.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
				RequestPut: &pb.RequestOp_Put{Key: fmt.Appendf(nil, "%05d", number), Value: []byte(value)},
			}})
		}
		ctx, cancel := within()
		_, err := n.kv.Txn(ctx, request)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func pagesAreWhole(n *nodes) error {
	if err := n.fill("go-pages"); err != nil {
		return err
	}
	for range n.count {
		if err := n.readPages("go-pages"); err != nil {
			return err
		}
	}
	if unpackedCount.Load() == 0 {
		return errors.New("no response was compressed")
	}
	return nil
}

func (n *nodes) readPages(table string) error {
	ctx, cancel := within()
	defer cancel()
	pages, err := n.kv.IterateRange(ctx, &pb.RangeRequest{
		Table: []byte(table), Key: everything, RangeEnd: everything, Linearizable: true,
	})
	if err != nil {
		return err
	}
	var last []byte
	count, size, pageCount := 0, 0, 0
	for ; ; pageCount++ {
		page, err := pages.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		for _, pair := range page.Kvs {
			if bytes.Compare(last, pair.Key) >= 0 {
				return fmt.Errorf("%q comes after %q", pair.Key, last)
			}
			last = pair.Key
			count, size = count+1, size+len(pair.Value)
		}
	}
	if count != pairCount || size != pairCount*valueSize || pageCount < 3 {
		return fmt.Errorf("%d keys with %d bytes in %d pages", count, size, pageCount)
	}
	return nil
}

func clusterIsDescribed(n *nodes) error {
	ctx, cancel := within()
	defer cancel()
	list, err := n.cluster.MemberList(ctx, &pb.MemberListRequest{})
	if err != nil || len(list.Members) != n.count {
		return fmt.Errorf("members: %v, %v", list, err)
	}
	for _, member := range list.Members {
		if member.Id == "" || len(member.PeerURLs) != 1 || len(member.ClientURLs) != 1 {
			return fmt.Errorf("a member: %v", member)
		}
	}
	for range n.count {
		answer, err := n.cluster.Status(ctx, &pb.StatusRequest{Config: true})
		if err != nil {
			return err
		}
		var major, minor int
		_, err = fmt.Sscanf(answer.Version, "%d.%d", &major, &minor)
		if err != nil || major == 0 && minor < 5 {
			return fmt.Errorf("clients treat version %q as too old", answer.Version)
		}
		table := answer.Tables["go-pages"]
		if table == nil || table.Leader == "0" || len(answer.Config.Fields) == 0 {
			return fmt.Errorf("status: %v", answer)
		}
	}
	return nil
}

func silenceIsFine(n *nodes) error {
	if text := os.Getenv("REGATTA_IDLE"); text != "" {
		silence, err := time.ParseDuration(text)
		if err != nil {
			return err
		}
		time.Sleep(silence)
	}
	return nodesTakeTurns(n)
}
